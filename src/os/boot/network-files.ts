import type { LanSetting } from '../../core/model/machine-ports.ts'
import { embeddedText } from '../../system/embedded-text.ts'

// The image's own settings for systemd-networkd. For each link, networkd takes the first file in alphabetical order
// whose [Match] fits, whichever directory it is in: the names decide who wins.

/** Comes last, behind all names in ASCII: a link for which a site has a file gets that file. */
export const defaultNetworkName = '~muster.network'

/** The default's name in images of version 0.1. Sites may have replaced, masked or changed it by this name. */
export const legacyDefaultName = '80-muster.network'

/** Metric of default routes that networkd uses where a file says nothing: those of a site's own files come first. */
const usualMetric = 1_024

export const defaultNetwork: string = embeddedText(
  new URL('../rootfs/usr/lib/systemd/network/~muster.network', import.meta.url),
)

/** What a site has in /etc/systemd/network under the names of the default. */
export interface SiteNetwork {
  /** Whether there is a file with the current or the previous name. */
  readonly replaced: 'no' | 'by its previous name' | 'by its name'
  /** Texts of the drop-ins for the previous name, which networkd does not read. */
  readonly formerAdditions: readonly string[]
  /** Texts of the drop-ins for the current name. */
  readonly additions: readonly string[]
}

/**
 * Files for /run/systemd/network, by name. Two cards would get default routes of equal metric, and chance would decide:
 * so each gets a file of its own. `cards`: their addresses, in the order in which their routes count. What a site has
 * changed in the default by its previous name holds for the current one.
 * @param lan null: there was one, so its card's file must be replaced
 */
export function networkFiles(
  cards: readonly string[],
  site: SiteNetwork,
  lan?: LanSetting | null,
): ReadonlyMap<string, string> {
  const files = new Map<string, string>()
  const isReplaced = site.replaced !== 'no'
  const textOf = (...parts: readonly string[]): string => (isReplaced ? '' : parts.join('\n'))
  // networkd passes over an empty file, and over one of the same name in the image.
  if (site.replaced === 'by its previous name' || site.formerAdditions.length > 0)
    files.set(defaultNetworkName, textOf(defaultNetwork, ...site.formerAdditions))
  if (cards.length < 2 && lan === undefined) return files
  for (const [index, address] of cards.entries()) {
    const name = defaultNetworkName.replace('.', `-${String(index + 1).padStart(3, '0')}.`)
    const own = cardPart(address, usualMetric + 1 + index) + (lan?.mac === address ? lanPart(lan) : '')
    files.set(name, textOf(defaultNetwork, own, ...site.formerAdditions, ...site.additions))
  }
  return files
}

function cardPart(address: string, metric: number): string {
  return `[Match]
MACAddress=${address}

[DHCPv4]
RouteMetric=${metric}

[IPv6AcceptRA]
RouteMetric=${metric}
`
}

/** DHCP stays on, and its route comes first: a site whose router is replaced by one with another subnet stays online. */
function lanPart({ address, prefix, gateway, dns }: LanSetting): string {
  const route = gateway === '' ? '' : `\n[Route]\nGateway=${gateway}\nMetric=2560\n`
  return `\n[Network]\nAddress=${address}/${prefix}\n${dns.map((server) => `DNS=${server}\n`).join('')}${route}`
}
