import type { AppItem } from '../../../api/app-resources.ts'
import { isFinal } from '../../../apps/record.ts'
import { type ConditionDraft, draft } from '../../../core/status/condition-log.ts'
import { appsText } from '../../../api/app-text.ts'
import type { Report } from './wire.ts'

/** Undefined without applications. */
export function applicationsCurrent(
  items: readonly AppItem[],
  { details }: Report,
  installBlocker?: string,
): ConditionDraft | undefined {
  const [type, text] = ['ApplicationsCurrent', appsText(items)] as const
  if (items.length === 0 && installBlocker !== undefined)
    return draft(
      type,
      'unknown',
      'Applying',
      `The applications of the install media are waiting: ${installBlocker}.`,
    )
  if (text === '') return undefined
  const failed = items.find(({ step }) => step === 'failed')
  if (failed !== undefined)
    return draft(
      type,
      'false',
      'Failed',
      failed.message,
      'Apply a corrected release, or the running one. See `muster app status`.',
    )
  if (!items.every(({ step }) => isFinal(step))) return draft(type, 'unknown', 'Applying', `${text}.`)
  for (const { name, running } of items) {
    const detail = running && details[running.release]
    if (detail)
      return draft(
        type,
        'false',
        'ImagesMissing',
        `This node lacks the images of ${name} ${running.version}: ${detail}.`,
        'If no node has the release, supply it with `muster app apply` or on a stick.',
      )
  }
  return draft(type, 'true', 'Running', `${text}.`)
}
