import { fetchBytes, runProgram } from '../wiring/boot.ts'
import type { Machine } from './machine.ts'

/** The machine below a root, with real programs and the real network. */
export function openMachine(root: string, say: Machine['say']): Machine {
  const fetch: Machine['fetch'] = async (url, timeoutMs) => {
    const { proxyEnvironmentOf } = await import('../install/k3s-settings.ts')
    const { proxyOf } = await import('../../system/proxy.ts')
    const environment = await proxyEnvironmentOf(root)
    try {
      return await fetchBytes(url, timeoutMs, { environment, say })
    } catch (error) {
      if (!URL.canParse(url) || proxyOf(new URL(url), environment) === undefined) throw error
      // A proxy that is set for container images may not reach a server on the LAN.
      say('a download failed through the proxy; trying it directly')
      return fetchBytes(url, timeoutMs, { environment: {}, say }).catch(() => {
        throw error
      })
    }
  }
  return { root, say, run: runProgram, fetch }
}
