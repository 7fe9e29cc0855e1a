import { z } from 'zod'
import { count, type Link, listOf, parsed, type Settings, Untranslatable, word } from './links.ts'

// The parameters of bonds and bridges.

const bondModes = 'balance-rr active-backup balance-xor broadcast 802.3ad balance-tlb balance-alb'.split(' ')
const milliseconds = (value: string): string => (/^\d+$/.test(value) ? `${value}ms` : value)
const same = (value: string): string => value
/** The kernel also takes the number of a choice, and networkd only its name. */
const named =
  (...names: readonly string[]) =>
  (value: string): string =>
    names[Number(value)] ?? value

/** By their names in netplan and in the kernel, without what separates the words. */
const linkParameters: Readonly<
  Record<string, Readonly<Record<string, readonly [string, (value: string) => string]>>>
> = {
  bond: {
    mode: ['Mode', named(...bondModes)],
    'miimon miimonitorinterval': ['MIIMonitorSec', milliseconds],
    updelay: ['UpDelaySec', milliseconds],
    downdelay: ['DownDelaySec', milliseconds],
    arpinterval: ['ARPIntervalSec', milliseconds],
    'arpiptarget arpiptargets': ['ARPIPTargets', same],
    arpvalidate: ['ARPValidate', named('none', 'active', 'backup', 'all')],
    lacprate: ['LACPTransmitRate', named('slow', 'fast')],
    'xmithashpolicy transmithashpolicy': [
      'TransmitHashPolicy',
      named('layer2', 'layer3+4', 'layer2+3', 'encap2+3', 'encap3+4'),
    ],
    minlinks: ['MinLinks', same],
    adselect: ['AdSelect', named('stable', 'bandwidth', 'count')],
    'failovermac failovermacpolicy': ['FailOverMACPolicy', named('none', 'active', 'follow')],
    'primaryreselect primaryreselectpolicy': ['PrimaryReselectPolicy', named('always', 'better', 'failure')],
    'numgratarp numunsolna gratuitousarp gratuitiousarp': ['GratuitousARP', same],
    'allslavesactive allmembersactive': ['AllSlavesActive', same],
    arpalltargets: ['ARPAllTargets', named('any', 'all')],
    'packetsperslave packetspermember': ['PacketsPerSlave', same],
    resendigmp: ['ResendIGMP', same],
    'lpinterval learnpacketinterval': ['LearnPacketIntervalSec', same],
  },
  bridge: {
    stp: ['STP', same],
    'fd forwarddelay': ['ForwardDelaySec', same],
    'hello hellotime': ['HelloTimeSec', same],
    maxage: ['MaxAgeSec', same],
    'ageing ageingtime agingtime': ['AgeingTimeSec', same],
    'bridgeprio priority': ['Priority', same],
  },
}

const portParameters: Readonly<Record<string, string>> = {
  pathcost: 'Cost',
  portprio: 'Priority',
  portpriority: 'Priority',
}

/** They say how long ifupdown waits, or repeat the members. cloud-init drops them too. */
const withoutEffect = /^(slaves|ports|gcint|maxwait|waitport)$/

export const parameters: z.ZodType<Record<string, unknown>> = z.record(z.string(), z.unknown())

/** The parameters of a bond or a bridge, as networkd names them. Throws Untranslatable. */
export function settingsOf(
  kind: 'bond' | 'bridge',
  given: Readonly<Record<string, unknown>> | undefined,
): Pick<Link, 'settings' | 'primary' | 'ports'> {
  // In netplan, a bridge with any parameter runs STP unless it says otherwise.
  const settings: Record<string, string> = kind === 'bridge' && given !== undefined ? { STP: 'yes' } : {}
  const ports: Record<string, Settings> = {}
  let primary: string | undefined
  for (const [key, value] of Object.entries(given ?? {})) {
    const read = <T>(schema: z.ZodType<T>): T => parsed(z.object({ [key]: schema }), { [key]: value })[key]!
    const plain = key.replace(new RegExp(`^${kind}[-_]`), '').replaceAll(/[-_]/g, '')
    const [, found] =
      Object.entries(linkParameters[kind]!).find(([names]) => names.split(' ').includes(plain)) ?? []
    if (found !== undefined) settings[found[0]] = found[1](read(listOf(word)).join(' '))
    else if (kind === 'bond' && plain === 'primary') primary = read(word)
    else if (kind === 'bridge' && Object.hasOwn(portParameters, plain)) {
      for (const [port, number] of Object.entries(read(byPort)))
        ports[port] = { ...ports[port], [portParameters[plain]!]: number }
    } else if (!withoutEffect.test(plain))
      throw new Untranslatable(`the ${kind} parameter ${JSON.stringify(key)} is not supported`)
  }
  return { settings, primary, ports }
}

/** A map in version 2, and lines such as `eth0 50` in version 1. */
const byPort = z.preprocess(
  (value) =>
    Array.isArray(value) ? Object.fromEntries(value.map((line) => String(line).split(/\s+/))) : value,
  z.record(word, count),
)
