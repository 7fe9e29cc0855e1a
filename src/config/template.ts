import { sha256 } from '../system/sha256.ts'

/** Values that a template can use; `Random` and `ProtectedID` are derived from the machine id. */
export interface TemplateValues {
  /** Contents of /etc/machine-id: 32 hexadecimal characters. */
  readonly MachineID: string
  /** The system's UUID from the firmware. */
  readonly UUID?: string
}

export type TemplateResult =
  | { readonly kind: 'text'; readonly text: string }
  /** The template is not in the supported subset. */
  | { readonly kind: 'error'; readonly message: string }

/**
 * Fills the small part of Go's templates that Kairos' host names use: `{{ .MachineID }}` and
 * `{{ trunc 4 .MachineID }}` (a negative number keeps the end, as in sprig). Everything else is an error.
 */
export function renderTemplate(template: string, values: TemplateValues): TemplateResult {
  let problem: string | undefined
  const text = template.replaceAll(/\{\{-?\s*(.*?)\s*-?\}\}/g, (whole, expression: string) => {
    const match = /^(?:trunc\s+(-?\d{1,4})\s+)?\.(\w+)$/.exec(expression)
    const value = match === null ? undefined : lookUp(values, match[2]!)
    if (match === null || value === undefined) {
      problem ??= `\`${whole}\` is not supported; use \`{{ .MachineID }}\`, \`{{ .UUID }}\` or \`{{ trunc 4 .MachineID }}\``
      return ''
    }
    return match[1] === undefined ? value : truncate(value, Number(match[1]))
  })
  if (problem === undefined && /\{\{|\}\}/.test(text)) problem = 'unmatched `{{` or `}}`'
  return problem === undefined ? { kind: 'text', text } : { kind: 'error', message: problem }
}

/** What is wrong with a host name after its template is filled in; undefined if nothing is. */
export function faultOfHostname(template: string): string | undefined {
  const sample = renderTemplate(template, { MachineID: '0'.repeat(32), UUID: '0'.repeat(36) })
  if (sample.kind === 'error') return sample.message
  return /^(?=.{1,253}$)[A-Za-z0-9]([A-Za-z0-9.-]*[A-Za-z0-9])?$/.test(sample.text)
    ? undefined
    : 'invalid host name: use only letters, digits, `-` and `.`'
}

function lookUp(values: TemplateValues, name: string): string | undefined {
  if (name === 'MachineID') return values.MachineID
  // Derived, not random: a machine with a new name after each start would be a new node for Kubernetes.
  if (name === 'Random' || name === 'ProtectedID') return sha256(`${name} ${values.MachineID}`)
  return name === 'UUID' ? (values.UUID ?? '') : undefined
}

function truncate(value: string, length: number): string {
  return length < 0 ? value.slice(length) : value.slice(0, length)
}
