import type { Random } from '../../src/core/model/random.ts'

/** Fault sets by name. */
export const presets = [
  'clean',
  'lossy',
  'hostile',
  'partition-at-birth',
  'crashes',
  'disks',
  'liars',
  'k3s',
  'versions',
  'releases',
  'roll-outs',
  'access',
  'witness',
  'disasters',
  'clocks',
  'nat',
  'beyond-premise',
] as const
export type Preset = (typeof presets)[number]

/** Every class of faults, and the presets that may draw it. Each seed turns each one on or off (swarm testing). */
const classes: Readonly<Record<string, readonly Preset[]>> = {
  loss: ['lossy', 'hostile', 'partition-at-birth', 'releases', 'access', 'roll-outs'],
  duplicates: ['lossy', 'hostile'],
  tails: ['lossy', 'hostile', 'releases', 'roll-outs'],
  segments: ['lossy', 'hostile'],
  stale: ['lossy', 'hostile'],
  'no-path': ['hostile'],
  drift: ['hostile', 'crashes', 'roll-outs'],
  cut: ['hostile', 'partition-at-birth', 'releases', 'access', 'roll-outs'],
  'one-way': ['hostile', 'roll-outs'],
  clog: ['hostile', 'lossy'],
  pause: ['hostile', 'crashes', 'roll-outs'],
  'power-cut': ['hostile', 'crashes', 'disks', 'k3s', 'releases', 'access', 'roll-outs'],
  'crash-at-write': ['hostile', 'crashes', 'releases', 'access', 'roll-outs'],
  'crash-at-effect': ['hostile', 'crashes', 'roll-outs'],
  stop: ['hostile', 'crashes', 'releases', 'roll-outs'],
  wipe: ['hostile', 'disks', 'access', 'roll-outs'],
  rollback: ['hostile', 'disks', 'access', 'roll-outs'],
  clone: ['hostile', 'disks'],
  'bit-rot': ['hostile', 'disks'],
  'slow-disk': ['hostile', 'disks', 'roll-outs'],
  'full-disk': ['hostile', 'disks', 'roll-outs'],
  'clock-jump': ['hostile', 'crashes', 'roll-outs'],
  lie: ['liars', 'hostile'],
  equivocate: ['liars', 'hostile'],
  'k3s-hang': ['hostile', 'k3s', 'releases', 'roll-outs'],
  'k3s-failure': ['hostile', 'k3s', 'roll-outs'],
  'k3s-lost-reply': ['hostile', 'k3s'],
  order: ['hostile', 'versions', 'releases', 'access', 'roll-outs'],
  fewer: ['hostile', 'liars', 'versions'],
  late: ['hostile', 'liars', 'releases', 'access', 'roll-outs'],
  'long-death': ['hostile', 'crashes', 'roll-outs'],
  leave: ['hostile', 'access', 'roll-outs'],
  nat: ['hostile'],
  corrupt: ['hostile', 'liars'],
  echo: ['hostile', 'liars'],
  upgrade: ['versions', 'hostile', 'roll-outs'],
  renew: ['releases', 'roll-outs'],
  'k3s-wipe': ['hostile', 'k3s'],
  smother: ['hostile', 'liars'],
  between: ['hostile', 'partition-at-birth'],
  tolerate: ['hostile'],
  named: ['hostile'],
  grown: ['hostile', 'k3s', 'releases', 'access', 'roll-outs'],
  auto: ['hostile'],
  move: ['hostile', 'disks'],
  unlike: ['hostile'],
  'k3s-unseen': ['hostile', 'k3s'],
  'other-spec': ['hostile'],
  stay: ['hostile', 'access'],
  without: ['hostile'],
  remove: ['hostile', 'releases', 'access', 'roll-outs'],
  'k3s-renewal': ['hostile', 'k3s'],
  'k3s-missing': ['hostile', 'k3s'],
  closed: ['access', 'hostile'],
  strangers: ['access', 'hostile'],
  ban: ['access', 'hostile', 'releases', 'roll-outs'],
  rotate: ['access', 'hostile', 'releases'],
  admission: ['access', 'hostile', 'releases'],
  'replace-key': ['access', 'hostile'],
  cheat: ['access', 'liars'],
  'roll-out': ['roll-outs', 'hostile'],
  configs: ['roll-outs', 'hostile'],
  'short-voucher': ['access', 'hostile'],
  'dated-voucher': ['access', 'hostile'],
  hasty: ['access', 'hostile', 'releases'],
  conspire: ['access'],
  channel: ['roll-outs'],
}

/** The classes of the preset `witness`, in whose sites the last machine is a witness. */
const besideWitness: readonly string[] = [
  'loss', 'cut', 'power-cut', 'crash-at-write', 'crash-at-effect', 'stop', 'wipe', 'k3s-hang', 'k3s-failure', 'k3s-wipe',
  'order', 'late', 'long-death', 'leave', 'grown', 'remove', 'ban',
] // prettier-ignore

/** What else goes wrong during a disaster. Each is rare, since the disaster has mishaps of its own. */
const besideDisasters: readonly string[] = [
  'loss', 'duplicates', 'tails', 'drift', 'cut', 'one-way', 'pause', 'power-cut', 'crash-at-write', 'crash-at-effect', 'stop',
  'wipe', 'rollback', 'slow-disk', 'full-disk', 'k3s-hang', 'k3s-failure', 'k3s-lost-reply', 'closed',
] // prettier-ignore

/** What else goes wrong while the clocks are wrong. */
const besideClocks: readonly string[] = [
  'loss',
  'cut',
  'power-cut',
  'stop',
  'k3s-hang',
  'k3s-failure',
  'late',
  'grown',
]

/** What else goes wrong in a site with several places. */
const besideNat: readonly string[] = [
  'loss', 'tails', 'cut', 'power-cut', 'crash-at-write', 'stop', 'wipe', 'k3s-hang', 'order', 'fewer', 'late', 'long-death',
  'leave', 'grown', 'remove', 'ban', 'auto', 'named', 'closed',
] // prettier-ignore

/** The classes of the presets that list their own. `disasters` adds its faults to a site with these. */
const classesOf: Partial<Record<Preset, readonly string[]>> = {
  witness: besideWitness,
  disasters: besideDisasters,
  clocks: besideClocks,
  nat: besideNat,
}

/** What a preset with one purpose is for: all its sites have it. */
const always: Partial<Record<Preset, string>> = {
  lossy: 'loss',
  'partition-at-birth': 'cut',
  crashes: 'power-cut',
  liars: 'lie',
  versions: 'upgrade',
  releases: 'renew',
  'roll-outs': 'roll-out',
}

/** The share of faults that a preset is for, although they are rare elsewhere. */
const shareIn: Partial<Record<Preset, Readonly<Record<string, number>>>> = {
  liars: { equivocate: 0.4, fewer: 0.5, corrupt: 0.4 },
  crashes: { 'long-death': 0.2 },
  versions: { fewer: 0.5 },
  releases: { grown: 0.7, ban: 0.2, rotate: 0.2, admission: 0.2, hasty: 0.15 },
  witness: { grown: 0.7, order: 0.4, 'long-death': 0.4, leave: 0.3 },
  disasters: Object.fromEntries(besideDisasters.map((name) => [name, 0.12])),
  clocks: { grown: 0.6 },
  nat: { grown: 0.5, 'long-death': 0.3, late: 0.3, auto: 0.15 },
  'roll-outs': { grown: 1, renew: 0.2, upgrade: 0.2, 'long-death': 0.3 },
  access: { closed: 0.6, strangers: 0.5, ban: 0.5, rotate: 0.3, admission: 0.3, hasty: 0.3, grown: 0.8 },
}

/** The share of faults that are not in every second site. */
const rareShare: Readonly<Record<string, number>> = {
  wipe: 0.2,
  rollback: 0.08,
  clone: 0.08,
  'bit-rot': 0.15,
  'no-path': 0.2,
  order: 0.2,
  lie: 0.08,
  equivocate: 0.08,
  fewer: 0.2,
  late: 0.15,
  'long-death': 0.08,
  leave: 0.1,
  nat: 0.1,
  corrupt: 0.15,
  echo: 0.2,
  upgrade: 0.05,
  'k3s-wipe': 0.06,
  smother: 0.06,
  tolerate: 0.06,
  named: 0.06,
  grown: 0.1,
  auto: 0.08,
  move: 0.06,
  unlike: 0.06,
  'k3s-unseen': 0.1,
  'other-spec': 0.06,
  stay: 0.1,
  'k3s-missing': 0.1,
  closed: 0.08,
  strangers: 0.5,
  ban: 0.08,
  rotate: 0.06,
  admission: 0.06,
  'replace-key': 0.05,
  cheat: 0.1,
  'roll-out': 0.01,
  'short-voucher': 0.3,
  'dated-voucher': 0.3,
  hasty: 0.03,
  conspire: 0.1,
}

/** Which classes of faults a site has (swarm testing). */
export function drawClasses(preset: Preset, swarm: Random): ReadonlyMap<string, boolean> {
  const on = new Map<string, boolean>()
  for (const [name, drawnBy] of Object.entries(classes)) {
    const share = shareIn[preset]?.[name] ?? rareShare[name] ?? 0.5
    const isDrawn = classesOf[preset]?.includes(name) ?? drawnBy.includes(preset)
    on.set(name, isDrawn && (swarm.unit() < share || name === always[preset]))
  }
  return on
}
