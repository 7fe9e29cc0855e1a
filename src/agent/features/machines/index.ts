import { virtualIpsOf } from '../../../config/site-address.ts'
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import type { HardwareItem, MachineReport } from '../../../api/machine-resources.ts'
import { clipped } from '../../../api/report-limits.ts'
import { apiVersion } from '../../../api/resources.ts'
import type { MachinePorts } from '../../../components/machine.ts'
import { readConfig, type RuleOutcome } from '../../../config/index.ts'
import type { NodeId } from '../../../core/model/ids.ts'
import { announced } from '../../../core/model/level.ts'
import { isWitness, membersById } from '../../../core/model/member.ts'
import { assignmentOf, type NodeAssignment } from '../../../core/model/plan.ts'
import { diskClassOf } from '../../../core/model/shown-machine.ts'
import { ahead } from '../../../system/ahead.ts'
import { asApplied, type Hardware, hardwareFile } from '../../../system/hardware.ts'
import { JsonCache } from '../../../system/json-cache.ts'
import { machineMarks } from '../../../system/machine-marks.ts'
import { notYet } from '../../api/respond.ts'
import type { Context, Serving } from '../../runtime/feature.ts'
import type { SiteObserver } from '../site/observer.ts'
import { DiskWatch } from './disk-watch.ts'
import { LanAddress } from './lan-address.ts'
import { descriptionOf, machineReport, ownFilesIn, reportCodec } from './report.ts'
import { rulesCondition, shownRules } from './rules.ts'

export interface MachinesFeature extends Serving<'machines' | 'own-config' | 'locate'> {
  /** `HardwareItem.description`. */
  readonly describe: (id: NodeId) => string
  /** Lines for `muster why` that help to find the nodes that are offline. */
  readonly whereabouts: () => readonly string[]
  /** Changes when a disk begins to fail or is slow, and is empty while neither holds. */
  readonly diskAlarm: () => string
}

const askedAtOnce = 8

/** Knows the machines of the site, and looks after this one: its rules, its disks and its address on the LAN. */
export function machinesFeature(context: Context, observer: () => SiteObserver): MachinesFeature {
  const { agent, config, glance, machine, ownConfig, root, self, time } = context
  const cacheOf = <Value>(name: string): JsonCache<Value> =>
    new JsonCache(join(root, config.stateDirectory, name))
  const [ownCache, othersCache] = [
    cacheOf<Hardware>(hardwareFile),
    cacheOf<Record<NodeId, string>>('machines.json'),
  ]
  const ports = (): MachinePorts => machine ?? notYet('This node has no hardware.')
  const body = () => glance().chain.newest?.plan.body
  const assignments = (): readonly NodeAssignment[] => body()?.assignments ?? []
  const own = (): NodeAssignment | undefined => body() && assignmentOf(body()!, self)
  const memberOf = (id: NodeId) => membersById(glance().membership).get(id)
  /** After a power cut, a node that stays off has no record. */
  let remembered: Readonly<Record<NodeId, string>> = {}
  let rules:
    | {
        readonly basis: string
        readonly outcome: RuleOutcome | undefined
        readonly pending: readonly string[]
      }
    | undefined
  let locating = { stop: new AbortController(), ended: Promise.resolve() as Promise<unknown> }

  const describe = (id: NodeId): string => {
    const record = memberOf(id)?.record
    return clipped(record === undefined ? (remembered[id] ?? '') : (record.specKeys['box'] ?? ''), 256)
  }
  const disks =
    machine &&
    new DiskWatch({
      probe: machine.disks,
      memory: cacheOf('disks.json'),
      time,
      runsEtcd: () => config.k3s.enabled && own()?.role === 'control-plane',
      onClass: (disk) => agent.push({ kind: 'machine', shown: { disk } }),
    })
  const lan = new LanAddress({
    wanted: () => {
      const [range, assignment] = [body()?.spec.lan, own()]
      return range && assignment && { lan: range, address: assignment.lan }
    },
    open: machine?.openLan,
    endpoints: () =>
      context.network.peers().flatMap(({ connected, endpoint }) => (connected ? endpoint : [])),
    virtualIps: virtualIpsOf(config),
    now: context.now,
  })

  /** A rollout that does not concern this node changes its file without a restart. */
  async function show(): Promise<void> {
    const found = ports().hardware()
    const name = own()?.name
    const hardware = { ...found, name: name ?? found.name }
    await ownCache.save({ ...hardware, name: name ?? '' })
    const sources = await ownConfig.site.sources()
    const applied = asApplied(sources, root)
    const basis = JSON.stringify([
      hardware,
      applied[0]?.hardware(config.stateDirectory),
      sources.map(({ text }) => text),
    ])
    if (basis !== rules?.basis) {
      const hasRules = sources.some(({ text }) => text.includes('machines'))
      const [outcome, inEffect] = [sources, applied].map((each) =>
        hasRules ? readConfig(each, 'agent').rules : undefined,
      )
      rules = {
        basis,
        outcome,
        pending: outcome?.matched.filter((rule) => !inEffect?.matched.includes(rule)) ?? [],
      }
      const serial = rules.outcome?.isBySerial ? hardware.serial : ''
      const shown = {
        box: descriptionOf(hardware, config.location),
        serial,
        rules: shownRules(rules.outcome),
      }
      agent.push({ kind: 'machine', shown })
    }
    const known = assignments().map(({ nodeId }) => [nodeId, describe(nodeId)] as const)
    remembered = Object.fromEntries(known.filter(([, text]) => text !== ''))
    if (Object.keys(remembered).length > 0) await othersCache.save(remembered)
  }

  const report = async (): Promise<MachineReport> => machineReport(ports(), await ownConfig.site.sources())

  async function itemOf({ nodeId, name, role, lan: address = '' }: NodeAssignment): Promise<HardwareItem> {
    const { record, liveness } = memberOf(nodeId) ?? {}
    const canTell = liveness === 'alive' && announced(record?.facts.version ?? '').level >= 6
    const answer =
      nodeId === self
        ? machine && (await report())
        : canTell && (await observer().ask(nodeId, 'machine', reportCodec))
    return {
      nodeId,
      name,
      role,
      witness: record !== undefined && isWitness(record),
      description: describe(nodeId),
      disk: record === undefined ? '' : diskClassOf(record),
      lan: address,
      report: typeof answer === 'object' ? answer : null,
    }
  }

  return {
    describe,
    whereabouts: () =>
      assignments()
        .filter(({ nodeId }) => memberOf(nodeId)?.liveness !== 'alive' && describe(nodeId) !== '')
        .slice(0, 10)
        .map(({ nodeId, name }) => `The machine of ${name}: ${describe(nodeId)}.`),
    diskAlarm: () => disks?.alarm ?? '',
    async start() {
      if (machine === undefined) return
      observer().serve('machine', report)
      remembered = (await othersCache.load()) ?? {}
      await ownCache.load()
      await lan.start(existsSync(join(root, machineMarks.lanAddress)))
    },
    controllers: disks
      ? [{ name: 'machine', everyMs: 15_000, reconcile: show }, ...disks.controllers, lan]
      : [],
    conditions: () => {
      const nodes = (rules?.outcome ? assignments() : []).map(({ nodeId, name }) => {
        const { record, liveness } = memberOf(nodeId) ?? {}
        return { name, record, isSelf: nodeId === self, isAlive: liveness === 'alive' }
      })
      return [
        rules?.outcome && rulesCondition(rules.outcome, nodes, context.facts.hostname, rules.pending),
        ...(disks?.conditions(describe(self) && ` The machine: ${describe(self)}.`) ?? []),
        lan.condition,
      ]
    },
    routes: {
      'GET /v1/machines': async () => {
        const items: HardwareItem[] = []
        for await (const item of ahead(askedAtOnce, itemOf)(assignments())) items.push(item)
        return { apiVersion, kind: 'HardwareList', items }
      },
      'GET /v1/own-config': async () => ({
        apiVersion,
        kind: 'OwnConfig',
        hardware: ports().hardware(),
        files: ownFilesIn(await ownConfig.site.sources()),
      }),
      'POST /v1/locate': async ({ seconds }) => {
        const [earlier, stop] = [locating, new AbortController()]
        earlier.stop.abort()
        // An LED must have its usual state again before that is read.
        const started = earlier.ended.then(() =>
          seconds === 0 ? undefined : ports().locate(seconds, AbortSignal.any([stop.signal, context.signal])),
        )
        locating = { stop, ended: started.then((each) => each?.ended).catch(() => undefined) }
        return {
          apiVersion,
          kind: 'Locate',
          description: describe(self),
          signals: (await started)?.signals ?? [],
        }
      },
    },
    stop: async () => void (await locating.ended),
  }
}
