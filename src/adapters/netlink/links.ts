import { networkInterfaces } from 'node:os'
import type { LinkIntent, LinkReport, Links, NetworkBehind } from '../../core/overlay/links.ts'
import { sameIp } from '../../core/overlay/ip-bytes.ts'
import type { ProgramResult, RunProgram } from '../../core/ports.ts'
import { MusterError } from '../../errors/index.ts'
import type { LinkAddress, LinkState } from './link-plan.ts'
import { planLinkChanges, queuePackets } from './link-plan.ts'
import { type IpRoute, type IpRule, routeConflicts, type Routing } from './route-conflicts.ts'

/** The output of `ip -json`, as far as we read it. In older versions any field may be missing. */
export interface IpLink {
  readonly ifname?: string
  readonly flags?: readonly string[]
  readonly mtu?: number
  readonly txqlen?: number
  readonly addr_info?: readonly {
    readonly local?: string
    readonly prefixlen?: number
    readonly scope?: string
  }[]
}

/** The bridge of this machine's own pods, as flannel has it made. */
const podBridgeName = 'cni0'

/** Links by iproute2's `ip`, in the network namespace of this process. */
export function createLinks(components: { readonly run: RunProgram }): Links {
  return new IpLinks(components.run)
}

class IpLinks implements Links {
  readonly #run: RunProgram

  constructor(run: RunProgram) {
    this.#run = run
  }

  async configure(intent: LinkIntent): Promise<LinkReport> {
    const changes: string[] = []
    const problems = new Set<string>()
    const [ipv4, ipv6] = [await this.#routing(intent.device, '-4'), await this.#routing(intent.device, '-6')]
    const routes = [...ipv4.routes, ...ipv6.routes].filter(({ table }) => table === undefined)
    const state = await this.#inspect(intent.device, routes)
    for (const change of planLinkChanges(state, intent)) {
      const result = await this.#run(['ip', ...change.arguments])
      if (result.exitCode === 0) changes.push(change.what)
      else if (change.arguments.some((argument) => argument.includes(':')) && isIpv6Off(result))
        problems.add(`IPv6 is disabled on ${intent.device}, so ${intent.address6} cannot be assigned`)
      else throw failure(intent.device, result)
    }
    const conflicts = [
      ...routeConflicts(ipv4, intent, intent.address4),
      ...routeConflicts(ipv6, intent, intent.address6),
    ]
    return { changes, conflicts, problems: [...problems], networks: networksBehind(routes, intent.device) }
  }

  isConfigured(intent: LinkIntent): boolean {
    const found = networkInterfaces()[intent.device] ?? []
    return [
      { address: intent.address4, prefixLength: intent.prefix4 },
      { address: intent.address6, prefixLength: intent.prefix6 },
    ].every((desired) =>
      found.some(
        ({ address, cidr }) => sameIp(address, desired.address) && cidr?.endsWith(`/${desired.prefixLength}`),
      ),
    )
  }

  async #routing(device: string, family: '-4' | '-6'): Promise<Routing> {
    const routes = await this.#query<IpRoute>(device, [family, 'route', 'show', 'table', 'all'])
    // A kernel without policy routing has no rules.
    const rules = await this.#query<IpRule>(device, [family, 'rule']).catch(() => [])
    return { routes, rules }
  }

  async #inspect(device: string, routes: readonly IpRoute[]): Promise<LinkState> {
    const links = await this.#query<IpLink>(device, ['address', 'show', 'dev', device])
    // Some versions print an empty object for what a filter left out.
    const link = links.find((entry) => entry.ifname === device)
    if (link === undefined)
      throw new MusterError('ERR_OVERLAY_DEVICE', { device, detail: 'it does not exist' })
    return {
      device,
      up: link.flags?.includes('UP') ?? false,
      mtu: link.mtu ?? 0,
      queuePackets: link.txqlen ?? queuePackets,
      addresses: (link.addr_info ?? []).flatMap((entry): LinkAddress[] =>
        entry.local === undefined || entry.prefixlen === undefined || entry.scope === 'link'
          ? []
          : [{ address: entry.local, prefixLength: entry.prefixlen }],
      ),
      routes: routes.flatMap(({ dst, dev }) => (dst === undefined || dev !== device ? [] : [dst])),
    }
  }

  async #query<T>(device: string, command: readonly string[]): Promise<readonly T[]> {
    const result = await this.#run(['ip', '-json', ...command])
    if (result.exitCode !== 0) throw failure(device, result)
    const text = result.stdout.trim()
    return text === '' ? [] : (JSON.parse(text) as readonly T[])
  }
}

/** Flannel's `host-gw` leads to the pods of another node through its overlay address. */
function networksBehind(routes: readonly IpRoute[], device: string): readonly NetworkBehind[] {
  return routes.flatMap(({ dst, gateway = '', dev }) => {
    const isBehind = dev === device ? gateway !== '' : dev === podBridgeName && gateway === ''
    return isBehind && dst?.includes('/') === true ? [{ network: dst, gateway }] : []
  })
}

/** True if the kernel has no IPv6, or if `disable_ipv6` is set for the link. */
function isIpv6Off(result: ProgramResult): boolean {
  return /permission denied|not supported|ipv6 is disabled/i.test(result.stderr)
}

/** The error for a failed call of `ip`. */
export function failure(device: string, result: ProgramResult): MusterError {
  const detail = result.stderr.trim().split('\n').at(-1) ?? ''
  return new MusterError('ERR_OVERLAY_DEVICE', {
    device,
    detail: detail === '' ? `ip exited with code ${result.exitCode}` : detail,
  })
}
