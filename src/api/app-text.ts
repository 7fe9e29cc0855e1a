import { are, listed } from '../core/status/phrases.ts'
import type { AppItem } from './app-resources.ts'

/** Which versions a site runs, such as `shop 2.4 (2.5: upgrading), till 1.0`. Empty without applications. */
export function appsText(items: readonly AppItem[]): string {
  return items
    .filter(({ step }) => step !== 'removed')
    .map(({ name, step, running, wanted }) =>
      [name, running?.version, step !== 'running' && `(${wanted?.version ?? 'removal'}: ${step})`]
        .filter(Boolean)
        .join(' '),
    )
    .join(', ')
}

// The message of `ApplicationsReady` has one of these two sentences for each application that is not known to be ready.
// A node's report has no other place for them, so `findingAbout` reads them back.

export function unreadyText(name: string, workloads: readonly string[]): string {
  return `In ${name}, ${listed(workloads)} ${are(workloads.length)} not ready.`
}

export function uncheckedText(name: string, cause: string): string {
  return `The pods of ${name} cannot be checked: ${cause}.`
}

/** What such a message says about one application. Undefined: it is ready. */
export function findingAbout(
  name: string,
  message: string,
): { readonly isUnready: boolean; readonly text: string } | undefined {
  const sentences = message.split(/ (?=In \S+, |The pods of \S+ cannot be checked)/)
  const text = sentences.find(
    (one) => one.startsWith(`In ${name}, `) || one.startsWith(`The pods of ${name} `),
  )
  if (text !== undefined) return { isUnready: text.startsWith('In '), text }
  return message.endsWith('…')
    ? { isUnready: false, text: uncheckedText(name, 'the report is cut short') }
    : undefined
}
