import { basename } from 'node:path'
import { namePattern } from '../../apps/release.ts'
import type { AppSecret } from '../../apps/secrets.ts'
import { changeAppSecrets } from '../../client/folder/apps.ts'
import { readGivenBytes, textOfBytes } from '../../system/saved-text.ts'
import { usage } from '../arguments.ts'
import type { Invocation } from '../command.ts'

/** What a shell or Docker Compose would take away. */
const surprises = [
  [/^(["']).*\1\s*$/, 'its quotes'],
  [/\s#/, 'what looks like a comment'],
  [/^\s|\s$/, 'the spaces around it'],
] as const

const labelWord = String.raw`[A-Za-z\d](?:[\w.-]{0,61}[A-Za-z\d])?`
const labelPattern = new RegExp(String.raw`^((?:[a-z\d.-]{1,253}/)?${labelWord})(?:=(${labelWord}|)|-)$`)

export async function editSecret(invocation: Invocation): Promise<void> {
  const {
    words: [app = '', name],
    flags,
    terminal,
    site,
  } = invocation
  if (site === undefined) throw usage('secrets belong to a site: run this in its folder')
  if (!namePattern.test(app) || !/^[a-z\d]([a-z\d.-]{0,251}[a-z\d])?$/.test(name ?? app))
    throw usage('a name consists of lowercase letters, digits and dashes')
  const entries = await entriesOf(invocation)
  const labels = flags.texts('label').map(labelOf)
  const type = flags.text('type')
  if (type !== undefined && !/^[!-~]{1,253}$/.test(type))
    throw usage('--type takes the type of a Secret, such as kubernetes.io/dockerconfigjson')
  const isEdit = entries.length + labels.length > 0 || type !== undefined
  if (Number(isEdit) + Number(flags.isSet('delete')) !== Number(name !== undefined))
    throw usage('name a Secret, with either --delete or its keys from --from-env-file or --from-file')
  const secrets = await changeAppSecrets(
    site,
    app,
    (before) => {
      if (name === undefined) return before
      const old = Object.hasOwn(before, name) ? before[name] : undefined
      const { [name]: _, ...others } = before
      if (entries.length === 0 && old === undefined) throw usage(`${app} has no Secret ${name}`)
      if (!isEdit) return others
      const wanted = type ?? old?.type
      const kept = [...new Map([...Object.entries(old?.labels ?? {}), ...labels])].flatMap(([key, value]) =>
        value === undefined ? [] : [[key, value] as const],
      )
      const secret = {
        data: { ...old?.data, ...Object.fromEntries(entries) },
        ...(wanted !== undefined && { type: wanted }),
        ...(kept.length > 0 && { labels: Object.fromEntries(kept) }),
      }
      return { ...others, [name]: secret }
    },
    (line) => void terminal.stderr.write(`${line}\n`),
  )
  for (const [each, secret] of Object.entries(secrets))
    terminal.stdout.write(`${each}: ${described(secret)}\n`)
  if (name !== undefined)
    terminal.stderr.write('The site gets this with the next `muster app apply`, ISO or stick.\n')
}

function described({ data, type, labels = {} }: AppSecret): string {
  const more = [type ?? [], Object.entries(labels).map((label) => label.join('='))].flat()
  return `${Object.keys(data).join(', ')}${more.length === 0 ? '' : ` (${more.join(', ')})`}`
}

/** As `kubectl label` reads it. No value: the label is removed. */
function labelOf(given: string): readonly [string, string | undefined] {
  const [, key, value] = labelPattern.exec(given) ?? []
  if (key === undefined) throw usage(`--label takes a Kubernetes label as KEY=VALUE, or KEY- to remove it`)
  return [key, value]
}

/** As `kubectl create secret generic` reads them. Errors quote no content. */
async function entriesOf({ flags, terminal }: Invocation): Promise<readonly (readonly [string, string])[]> {
  const entries: (readonly [string, string])[] = []
  const add = (key: string, value: string | Uint8Array, place: string): void => {
    if (!/^[\w.-]+$/.test(key))
      throw usage(`${place}: expected a key of letters, digits and . _ - before the =`)
    entries.push([key, Buffer.from(value).toString('base64')])
  }
  for (const path of flags.texts('from-env-file'))
    for (const [at, line] of textOfBytes(path, await readGivenBytes(path, terminal.stdin))
      .split(/\r?\n/)
      .entries()) {
      const [, key = '', value = ''] = /^\s*([^=]*)=(.*)$/.exec(line) ?? []
      if (/^\s*(#|$)/.test(line)) continue
      add(key, value, `${path}:${at + 1}`)
      const kept = surprises.find(([pattern]) => pattern.test(value))?.[1]
      if (kept)
        terminal.stderr.write(
          `warning: ${path}:${at + 1}: as with kubectl, the value of ${key} includes ${kept}\n`,
        )
    }
  for (const given of flags.texts('from-file')) {
    const [, key = basename(given), path = given] = /^([^=]+)=(.+)$/.exec(given) ?? []
    add(key, await readGivenBytes(path, terminal.stdin), '--from-file')
  }
  return entries
}
