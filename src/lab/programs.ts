import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { isSea } from 'node:sea'
import { fileURLToPath } from 'node:url'

// The contract double that comes with this program. It is in the same source tree, beside the bundle, or in the single
// executable, which has Node and both programs in it (scripts/package/executable-start.ts).

/** The first argument that makes the single executable run the contract double. */
export const doubleArgument = 'k3s-contract'

/** Command that starts the contract double; undefined if there is none beside this program. */
export function contractDouble(): readonly string[] | undefined {
  if (isSea()) return [process.execPath, doubleArgument]
  const double = ['../../simulations/k3s-contract/main.ts', './k3s-contract.js']
    .map((place) => fileURLToPath(new URL(place, import.meta.url)))
    .find(existsSync)
  return double === undefined ? undefined : [process.execPath, double]
}

/** Command that starts a part of the lab's network that only tests ask for. It runs from the source tree. */
export function labProgram(name: 'connect-proxy' | 'delay-line'): readonly string[] {
  return [process.execPath, join(import.meta.dirname, `${name}.ts`)]
}
