/** User and group of a file, by name or number. */
export interface Owner {
  readonly user?: string | number
  readonly group?: string | number
}

/** One thing to do on the machine, as data, and why. A plan is a list of these; `applyAction` does them in order. */
export type Action = { readonly reason: string } & (
  | {
      readonly kind: 'file'
      readonly path: string
      readonly content: string | Uint8Array
      /** Undefined: 0644 for a new file; one that exists and is appended to keeps its own. */
      readonly mode: number | undefined
      readonly owner?: Owner
      readonly append?: boolean
    }
  | { readonly kind: 'directory'; readonly path: string; readonly mode: number; readonly owner?: Owner }
  | { readonly kind: 'hostname'; readonly name: string }
  /** A parameter of the kernel, with dots as sysctl(8) has them. */
  | { readonly kind: 'kernel'; readonly name: string; readonly value: string }
  | { readonly kind: 'module'; readonly words: readonly string[] }
  | { readonly kind: 'program'; readonly argv: readonly string[] }
  | { readonly kind: 'shell'; readonly command: string }
  | { readonly kind: 'link'; readonly path: string; readonly target: string }
  | {
      readonly kind: 'fetch'
      readonly url: string
      readonly path: string
      readonly mode: number
      readonly owner?: Owner
      readonly timeoutMs: number
    }
  /** Only a message: something cannot be done here, or is better done differently. */
  | { readonly kind: 'problem'; readonly message: string; readonly severity: 'error' | 'warning' }
)

/** An error that a plan has found. */
export function problem(reason: string, message: string): Action {
  return { kind: 'problem', reason, message, severity: 'error' }
}

/** A warning of a plan: nothing has failed. */
export function warning(reason: string, message: string): Action {
  return { kind: 'problem', reason, message, severity: 'warning' }
}
