// `npm run test:lab` runs this: vitest with the tests of the lab. All arguments are those of vitest, except for
// `--k3s PATH`, which runs the scenarios of the main job with a real k3s. `--k3s official` downloads one.
import { accessSync, constants } from 'node:fs'
import { resolve } from 'node:path'

const words = process.argv.slice(2)
const option = words.findIndex((word) => word === '--k3s' || word.startsWith('--k3s='))
if (option !== -1) {
  const [, path] = words[option]?.split(/=(.*)/s) ?? []
  const named = path ?? words[option + 1] ?? ''
  process.env['MUSTER_TEST_K3S'] = executable(named === 'official' ? await officialK3s() : named)
  // It needs longer for everything than the double.
  process.env['MUSTER_TEST_TIME_FACTOR'] ??= '3'
  words.splice(option, path === undefined ? 2 : 1)
}
process.argv.splice(2, Number.POSITIVE_INFINITY, 'run', '--config', 'vitest.lab.config.ts', ...words)
await import(new URL('../node_modules/vitest/vitest.mjs', import.meta.url).href)

/** The release that images get by default, with its container images beside it. */
async function officialK3s(): Promise<string> {
  const { k3sFile, k3sVersion } = await import('../src/cli/k3s-release.ts')
  const { stdin, stdout, stderr, env: environment } = process
  const invocation = {
    terminal: { stdin, stdout, stderr, environment },
    signal: new AbortController().signal,
  }
  await k3sFile(k3sVersion, 'airgap', invocation)
  return k3sFile(k3sVersion, 'program', invocation)
}

function executable(path: string): string {
  try {
    accessSync(path, constants.X_OK)
    return resolve(path)
  } catch {
    process.stderr.write(`--k3s: there is no program ${path === '' ? '(no path given)' : path}\n`)
    process.exit(2)
  }
}
