import { syncBuiltinESMExports } from 'node:module'

/** Replaces members of a global or a built-in module, also for code that has already imported them. */
export function replace<T extends object>(target: T, members: { readonly [K in keyof T]?: unknown }): void {
  for (const [name, value] of Object.entries(members))
    Object.defineProperty(target, name, { value, configurable: true, writable: true })
  syncBuiltinESMExports()
}
