import { fetchBytes, runProgram } from '../wiring/boot.ts'
import type { Machine } from './machine.ts'

/** The machine below a root, with real programs and the real network. */
export function openMachine(root: string, say: Machine['say']): Machine {
  const fetch: Machine['fetch'] = async (url, timeoutMs) => {
    const { proxyEnvironmentOf } = await import('../install/k3s-settings.ts')
    return fetchBytes(url, timeoutMs, { environment: await proxyEnvironmentOf(root), say })
  }
  return { root, say, run: runProgram, fetch }
}
