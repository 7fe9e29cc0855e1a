import type { SupportFiles } from '../../../api/site-resources.ts'
import { withoutSecrets } from '../../../config/secrets.ts'
import { plainText } from '../../../terminal/log-line.ts'
import type { Scrubber } from './scrub.ts'
import { supportLengthMax } from './wire.ts'

/** What a node's part of a support bundle is made from. */
export interface SupportInput {
  readonly status: object
  readonly peers: object
  readonly config: object
  readonly log: string
  readonly k3sLog: string
}

/** A node's part of a support bundle, without secrets. Pure. */
export function supportFiles(
  { status, peers, config, log, k3sLog }: SupportInput,
  scrubber: Scrubber,
): SupportFiles {
  const json = (value: unknown): string => `${JSON.stringify(scrubber.tree(value), undefined, 1)}\n`
  return {
    status: beginningOf(json(status)),
    peers: beginningOf(json(peers)),
    config: beginningOf(json(withoutSecrets(config))),
    log: endOf(scrubber.log(plainText(endOf(log, 2 * supportLengthMax).replaceAll(journalHead, '')))),
    k3sLog: endOf(scrubber.log(endOf(k3sLog, 2 * supportLengthMax))),
  }
}

/** What the journal puts before a line of the agent, which has its own time. */
const journalHead = /^\S+ \S+ \S+\[\d+\]: (?=\{"level":)/gm

const cut = '[cut]\n'

function beginningOf(text: string): string {
  return text.length <= supportLengthMax
    ? text
    : `${text.slice(0, supportLengthMax - cut.length).toWellFormed()}${cut}`
}

/** Whole lines only. */
function endOf(text: string, lengthMax: number = supportLengthMax): string {
  if (text.length <= lengthMax) return text
  return `${cut}${text.slice(text.indexOf('\n', text.length - lengthMax + cut.length) + 1 || text.length)}`
}
