import { parseAddress } from '../core/addresses/ip.ts'
import { CodecError } from '../core/model/codec.ts'
import * as limits from '../core/model/limits.ts'
import type { NodeRole } from '../core/model/plan.ts'
import { defaultSpec, defaultTimers, shortestTimers } from '../core/model/spec.ts'
import type { BootstrapSetting, ClusterSpec, SpecTimers } from '../core/model/spec.ts'
import { specCodec } from '../core/model/wire.ts'
import type { AgentConfig, DiscoveryConfig } from './agent-config.ts'
import { checkApiAddress, readApiAddress } from './api-address.ts'
import { readApiFrom, readRoutedFrom } from './api-from.ts'
import { readAlerts } from './alerts.ts'
import { readBackup, readVolumes } from './backup.ts'
import { readBootstrap } from './bootstrap.ts'
import { defaults } from './defaults.ts'
import { readK3sSpec } from './k3s-spec.ts'
import { readKairos } from './kairos.ts'
import type { KairosReading } from './kairos.ts'
import { labelsFault } from './kubelet-values.ts'
import { checkLan, readLan } from './lan.ts'
import { checkNetworks } from './networks.ts'
import { peerMultiaddr } from './peers.ts'
import { readPublicDht } from './public-dht.ts'
import { readMetrics } from './metrics.ts'
import { readAnnounced, readRelaying, readRelays, readTransferRate } from './relays.ts'
import { durationMs } from './schema/fields.ts'
import type { Variables } from './schema/fields.ts'
import { timerFields } from './schema/muster.ts'
import type { MusterBlock, TimerKey } from './schema/muster.ts'
import type { RootBlock } from './schema/root.ts'
import { readMachine } from './machine.ts'
import type { Reader } from './machine.ts'
import { readMdnsName, readSiteAddress } from './site-address.ts'
import type { Stated, Statements } from './statements.ts'
import { agreed, stated } from './statements.ts'
import { faultOfHostname } from './template.ts'

/** Longest name of a zone. */
const zoneMax = 63

/** Turns a well-formed configuration into an `AgentConfig`. Reports contradictions and unsupported settings. */
export function assemble(root: RootBlock, statements: Statements, reader: Reader): AgentConfig {
  const own = root.muster ?? {}
  const kairos = readKairos(root, statements)
  const apiAddress = readApiAddress(own.k3s, kairos.apiAddress, statements)
  const k3s = readK3sSpec(
    { own: own.k3s, server: root.k3s, agent: root['k3s-agent'], apiName: apiAddress.name },
    statements,
  )
  const controlPlane = readControlPlane(own, kairos, statements)
  const bootstrap = readBootstrapSetting(own, kairos, statements)
  const spec = {
    controlPlane: controlPlane?.value ?? defaultSpec.controlPlane,
    addresses: { ipv4: own.addresses?.ipv4 ?? defaultSpec.addresses.ipv4 },
    k3s: k3s.spec,
    timers: readTimers(own.timers, statements),
    ...(own.lan && { lan: readLan(own.lan) }),
  }
  checkNetworks(
    spec,
    {
      overlay: own.addresses?.ipv4 === undefined ? undefined : 'muster.addresses.ipv4',
      cluster: k3s.clusterCidrPath,
      service: k3s.serviceCidrPath,
    },
    statements,
  )
  checkApiAddress(apiAddress, spec, statements)
  checkLan(spec, [own.address, apiAddress.config?.address], statements)
  checkBounds(spec, own.zone, statements)
  const listen = {
    port: own.listen?.port ?? defaults.port,
    overlayPort: own.listen?.overlay_port ?? defaults.overlayPort,
    announce: readAnnounced(own, statements),
    portMapping: own.listen?.port_mapping ?? false,
  }
  return {
    token: own.token ?? kairos.token?.value,
    tokenFile: own.token_file,
    admission: own.admission ?? (own.voucher === undefined ? 'open' : 'voucher'),
    voucher: own.voucher,
    hostname: readHostname(root, statements),
    ...readLabels(root, statements),
    ...(root.location === undefined ? {} : { location: root.location }),
    zone: own.zone ?? '',
    ...readRoles(own, kairos, statements),
    ...(own.stretch === true ? { mayStretch: true } : {}),
    ...(agreed(statements, stated('muster.dns', own.dns), kairos.dns)?.value === false
      ? { hasNames: false }
      : {}),
    ...(kairos.networkId === undefined ? {} : { subnetwork: kairos.networkId }),
    spec,
    bootstrap: bootstrap?.value,
    bootstrapDelayMs: own.bootstrap?.delay === undefined ? 0 : durationMs(own.bootstrap.delay),
    ...(own.bootstrap?.until === undefined ? {} : { bootstrapUntil: own.bootstrap.until }),
    discovery: readDiscovery(own, kairos, listen.port, statements),
    listen,
    relay: readRelaying(own, statements),
    ...readTransferRate(own, statements),
    overlay: { mtu: own.overlay?.mtu },
    k3s: {
      enabled:
        agreed(statements, stated('muster.k3s.enabled', own.k3s?.enabled), kairos.k3sEnabled)?.value ?? true,
      path: own.k3s?.path ?? defaults.k3sPath,
      externalIp: readExternalIp(own.k3s?.external_ip, statements),
      ...(own.k3s?.evict_after === undefined ? {} : { evictAfterMs: durationMs(own.k3s.evict_after) }),
      ...(own.k3s?.pod_checks === undefined ? {} : { checksPods: own.k3s.pod_checks }),
      ...(own.k3s?.service_failover === false ? { hasServiceFailover: false } : {}),
      apiAddress: apiAddress.config,
      apiFrom: readApiFrom(own.k3s?.api_from, apiAddress.config, spec.k3s, statements),
      ...readRoutedFrom(own.k3s?.routed_from, statements),
      serverEnvironment: environmentOf(root.k3s?.env),
      agentEnvironment: environmentOf(root['k3s-agent']?.env),
    },
    ...readBackup(own.backup, statements),
    ...readVolumes(own.volumes),
    ...readAlerts(own.alerts, statements),
    ...readSiteAddress(own, apiAddress.config, spec, statements),
    ...readMdnsName(own, statements),
    ...readMetrics(own, statements),
    ...(own.set_clock === undefined ? {} : { setClock: own.set_clock }),
    stateDirectory: readFixedPath('state_directory', own, statements, reader),
    socket: readFixedPath('socket', own, statements, reader),
    logLevel:
      agreed(statements, stated('muster.log_level', own.log_level), kairos.logLevel)?.value ??
      defaults.logLevel,
    machine: readMachine(root, statements, reader),
    saidBy: {
      token: (stated('muster.token', own.token) ?? kairos.token)?.path,
      bootstrap: bootstrap?.path,
      admission: (stated('muster.admission', own.admission) ?? stated('muster.voucher', own.voucher))?.path,
      controlPlane: controlPlane?.path,
      ipv4: stated('muster.addresses.ipv4', own.addresses?.ipv4)?.path,
    },
  }
}

/** Other nodes reject a spec or record that exceeds the limits of the wire format, so bootstrap would never finish. */
function checkBounds(spec: ClusterSpec, zone: string | undefined, statements: Statements): void {
  if ((zone ?? '').length > zoneMax) statements.error('muster.zone', `is longer than ${zoneMax} characters`)
  try {
    // `checkLan` has better words for its part.
    const { lan: _, ...rest } = spec
    specCodec.read(rest, '')
  } catch (error) {
    if (!(error instanceof CodecError)) throw error
    const key = error.path.replaceAll(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`)
    statements.error(`muster${key}`, error.message.replace(/^.*?: /, ''))
  }
}

/** A path that is fixed on muster's image: only some paths survive a reboot, and units need a known socket. */
function readFixedPath(
  key: 'state_directory' | 'socket',
  own: MusterBlock,
  statements: Statements,
  reader: Reader,
): string {
  const fixed = key === 'socket' ? defaults.socket : defaults.stateDirectory
  const wanted = own[key] ?? fixed
  if (reader === 'agent' || wanted === fixed) return wanted
  statements.warning(
    `muster.${key}`,
    `is ignored on a machine that runs the muster image, which always uses ${fixed}`,
  )
  return fixed
}

function readControlPlane(
  own: MusterBlock,
  kairos: KairosReading,
  statements: Statements,
): Stated<number> | undefined {
  const configured = agreed(
    statements,
    stated('muster.control_plane', own.control_plane),
    kairos.controlPlane,
  )
  if (configured !== undefined && configured.value % 2 === 0) {
    statements.warning(
      configured.path,
      `an even number is rounded down to ${configured.value - 1} server${configured.value === 2 ? '' : 's'}`,
      'Use an odd number.',
    )
  }
  return configured
}

function readRoles(
  own: MusterBlock,
  kairos: KairosReading,
  statements: Statements,
): Pick<AgentConfig, 'roles' | 'isWitness'> {
  const ownRoles = own.roles?.map((role) => (role === 'master' ? 'control-plane' : role))
  const written = ownRoles === undefined ? undefined : [...new Set(ownRoles)].toSorted()
  const both: readonly NodeRole[] = ['control-plane', 'worker']
  const roles =
    agreed<readonly (NodeRole | 'witness')[]>(statements, stated('muster.roles', written), kairos.roles)
      ?.value ?? both
  if (roles.every((role) => role !== 'witness')) return { roles }
  if (roles.length > 1)
    statements.error('muster.roles', 'a witness cannot have another role', 'Write `roles: [witness]`.')
  return { roles: both, isWitness: true }
}

function readBootstrapSetting(
  own: MusterBlock,
  kairos: KairosReading,
  statements: Statements,
): Stated<BootstrapSetting> | undefined {
  const setting = readBootstrap(own.bootstrap, statements)
  if (setting !== undefined) {
    const key =
      own.bootstrap?.single === true ? 'single' : setting.mode === 'tolerate' ? 'expect' : setting.mode
    const value = 'expect' in setting ? setting.expect : setting.mode
    agreed<number | string>(statements, { path: `muster.bootstrap.${key}`, value }, kairos.expect)
    return { path: 'muster.bootstrap', value: setting }
  }
  if (kairos.expect !== undefined) {
    const { path, value } = kairos.expect
    return { path, value: { mode: 'expect', expect: value } }
  }
  if (own.bootstrap?.auto === false) {
    statements.warning(
      'muster.bootstrap.auto',
      '`false` has no effect on its own: the cluster still bootstraps with every node that is discovered',
      'Set `expect: N` instead, where N is the number of nodes.',
    )
  }
  return undefined
}

function readDiscovery(
  own: MusterBlock,
  kairos: KairosReading,
  port: number,
  statements: Statements,
): DiscoveryConfig {
  const staticPeers: string[] = []
  if ((own.peers?.length ?? 0) > limits.charterListMax) {
    statements.error(
      'muster.peers',
      `lists more than ${limits.charterListMax} peers; a few that are always online are enough`,
    )
  }
  for (const [index, peer] of (own.peers ?? []).entries()) {
    // Without a port, assume that all machines of the network listen on the same one.
    const multiaddr = peerMultiaddr(peer, port === 0 ? defaults.port : port)
    if (multiaddr !== undefined) staticPeers.push(multiaddr)
    else {
      statements.error(
        `muster.peers.${index}`,
        'is not a valid peer address',
        'Use `192.0.2.10`, `host.example.org:4710`, `[2001:db8::1]:4710` or `/ip4/192.0.2.10/tcp/4710`.',
      )
    }
  }
  const dht = own.discovery?.dht
  return {
    mdns: own.discovery?.mdns ?? true,
    beacon: own.discovery?.beacon ?? true,
    dht:
      agreed(
        statements,
        stated('muster.discovery.dht', dht === undefined ? undefined : dht !== false),
        kairos.dht,
      )?.value ?? true,
    publicDht: readPublicDht(own.discovery, statements),
    staticPeers: [...new Set(staticPeers)],
    relays: readRelays(own, statements),
  }
}

/** Longest timer that the wire format allows: one day. */
const timerMsMax = 86_400_000

function readTimers(block: MusterBlock['timers'], statements: Statements): SpecTimers {
  const timers: { -readonly [Key in keyof SpecTimers]: number } = { ...defaultTimers }
  for (const [key, span] of Object.entries(block ?? {}) as [TimerKey, string | undefined][]) {
    if (span === undefined) continue
    timers[timerFields[key]] = durationMs(span)
    const shortestMs = shortestTimers[timerFields[key]]
    if (durationMs(span) < shortestMs)
      statements.error(`muster.timers.${key}`, `must be at least ${shortestMs}ms`)
    if (durationMs(span) > timerMsMax) statements.error(`muster.timers.${key}`, 'must be at most 24h')
  }
  if (timers.probeTimeoutMs >= timers.probeIntervalMs) {
    const path =
      block?.probe_timeout === undefined ? 'muster.timers.probe_interval' : 'muster.timers.probe_timeout'
    statements.error(
      path,
      `the probe timeout (${timers.probeTimeoutMs}ms) must be shorter than the probe interval (${timers.probeIntervalMs}ms)`,
    )
  }
  return timers
}

function readExternalIp(addresses: string | undefined, statements: Statements): string {
  if (addresses === 'none') return addresses
  if (addresses?.split(',').every((address) => parseAddress(address) !== undefined) === false) {
    statements.error('muster.k3s.external_ip', 'must be an IP address, or two separated by a comma')
  }
  return addresses ?? ''
}

function readLabels({ labels }: RootBlock, { report, keyAt }: Statements): Pick<AgentConfig, 'labels'> {
  const entries = Object.entries(labels ?? {}).map(([key, value]) => [key, String(value)] as const)
  for (const [key, value] of entries) {
    const fault = labelsFault(`${key}=${value}`.replaceAll(/[,\s]/g, '?'))
    const isOwn = /^(muster\/|kubernetes\.io\/(hostname|os|arch)$)/.test(key)
    const message = isOwn ? 'is set by muster or the kubelet' : 'is no label that a node may give itself'
    if (fault ?? isOwn) report.error(keyAt(['labels', key]), `labels.${key}`, message, fault?.suggestion)
  }
  return entries.length === 0 ? {} : { labels: Object.fromEntries(entries) }
}

function readHostname({ hostname }: RootBlock, statements: Statements): string | undefined {
  const fault = hostname === undefined ? undefined : faultOfHostname(hostname)
  if (fault !== undefined) statements.error('hostname', fault)
  return hostname
}

/** Drops `K3S_…`: a stray `K3S_URL` or `K3S_TOKEN` would override what muster derives from the plan. */
function environmentOf(variables: Variables | undefined): Record<string, string> {
  return Object.fromEntries(
    Object.entries(variables ?? {})
      .filter(([key]) => !key.startsWith('K3S_'))
      .map(([key, value]) => [key, String(value)]),
  )
}
