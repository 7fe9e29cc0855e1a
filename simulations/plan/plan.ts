import { z } from 'zod'

// A fault plan: everything that will happen to a virtual site, as data. A seed makes a plan, a plan makes a run, and
// the same plan makes the same run. To shrink a failure, parts of its plan are removed.

const ms = z.number().int().min(0)
const node = z.number().int().min(0)
const share = z.number().min(0).max(1)
const range = z.tuple([z.number().min(0), z.number().min(0)])
/** The operator does not wait until earlier requests about access are applied, and does not repeat this one. */
const isHasty = z.boolean().optional()

const cut = z.object({
  kind: z.literal('cut'),
  at: ms,
  forMs: ms,
  from: z.array(node),
  to: z.array(node),
  /** Only what goes from `from` to `to` is lost. */
  oneWay: z.boolean(),
})

/** Ways in which a machine lies; `faultSchema` explains them. */
const lie = z.enum([
  'equivocate',
  'two-faced',
  'bad-plan',
  'forge',
  'flood',
  'withhold',
  'replay',
  'newer',
  'smother',
  'overdraw',
  'false-secret',
  'old-key',
  'conspire',
  'false-plan',
])

/**
 * The steps of a recovery at which a fault can strike: a plan with a request is written, k3s' steps `restore` and
 * `prune-nodes` begin, the new epoch is active, and a server puts its database aside.
 */
export const recoverySteps = ['certified', 'restore', 'prune-nodes', 'active', 'put aside'] as const

/** One fault. `at` is virtual time in milliseconds; `forMs` how long it lasts. */
export const faultSchema = z.discriminatedUnion('kind', [
  cut,
  /**
   * Power off and on again. What was not synced is kept or lost, as `keeps` says; `torn`: one copy of the state was
   * being written and reads back wrong.
   */
  z.object({
    kind: z.literal('power-cut'),
    at: ms,
    forMs: ms,
    node,
    keeps: z.boolean(),
    torn: z.boolean().optional(),
  }),
  /** Power off at the first write after `at`, just before it is durable or just after, but before anything is sent. */
  z.object({ kind: z.literal('crash-at-write'), at: ms, forMs: ms, node, after: z.boolean() }),
  /** Power off at the `count`-th effect of this kind after `at`, just before or after it is carried out. */
  z.object({
    kind: z.literal('crash-at-effect'),
    at: ms,
    forMs: ms,
    node,
    effect: z.enum(['persist', 'send', 'overlay', 'k3s']),
    after: z.boolean(),
    count: z.number().int().min(1),
  }),
  /** The agent says goodbye and goes down in an orderly way. */
  z.object({ kind: z.literal('stop'), at: ms, forMs: ms, node }),
  /** The machine's clock moves by this much; negative: back. */
  z.object({ kind: z.literal('clock-jump'), at: ms, node, byMs: z.number().int() }),
  /** Steps of k3s fail, or succeed and their answer is lost. */
  z.object({ kind: z.literal('k3s-failure'), at: ms, forMs: ms, node }),
  z.object({ kind: z.literal('k3s-lost-reply'), at: ms, forMs: ms, node }),
  /**
   * The operator orders this many servers on this machine, and perhaps other flags of k3s. Not a fault: it also happens
   * after the healing.
   */
  z.object({
    kind: z.literal('order'),
    at: ms,
    node,
    controlPlane: z.number().int().min(1).max(7),
    serial: z.number().int().min(1),
    flags: z.boolean().optional(),
  }),
  /** The agent stops for a while and then continues. */
  z.object({ kind: z.literal('pause'), at: ms, forMs: ms, node }),
  /** Messages on these links are delayed until the fault ends. */
  z.object({ kind: z.literal('clog'), at: ms, forMs: ms, from: z.array(node), to: z.array(node) }),
  /** These machines reach each other only through a relay. Only in a plan with `places`. */
  z.object({ kind: z.literal('detour'), at: ms, forMs: ms, from: z.array(node), to: z.array(node) }),
  z.object({ kind: z.literal('slow-disk'), at: ms, forMs: ms, node, syncMs: ms }),
  z.object({ kind: z.literal('full-disk'), at: ms, forMs: ms, node }),
  /** The disk is emptied: the machine comes back with a new identity. */
  z.object({ kind: z.literal('wipe'), at: ms, forMs: ms, node }),
  /** Power off, and one copy of the state is damaged, or both. With both the next start makes a new identity. */
  z.object({ kind: z.literal('bit-rot'), at: ms, forMs: ms, node, copies: z.number().int().min(1).max(2) }),
  /** The disk goes back to what it held `backMs` ago (a snapshot of a virtual machine). */
  z.object({ kind: z.literal('rollback'), at: ms, forMs: ms, node, backMs: ms }),
  /** One more machine starts with a copy of the disk. */
  z.object({ kind: z.literal('clone'), at: ms, node }),
  /** The disk is put into another machine. */
  z.object({ kind: z.literal('move'), at: ms, forMs: ms, node }),
  /** Somebody deletes the data of k3s, but not the identity. */
  z.object({ kind: z.literal('k3s-wipe'), at: ms, forMs: ms, node }),
  /** Bits of some frames flip in the sender's memory, where the encryption of the link does not detect it. */
  z.object({
    kind: z.literal('corrupt'),
    at: ms,
    forMs: ms,
    from: z.array(node),
    to: z.array(node),
    share,
  }),
  /** Frames on these links arrive a second time, `afterMs` later, over the connection that exists then. */
  z.object({
    kind: z.literal('echo'),
    at: ms,
    forMs: ms,
    from: z.array(node),
    to: z.array(node),
    afterMs: ms,
  }),
  /** A machine with the previous release is upgraded: its agent goes down and comes back. */
  z.object({ kind: z.literal('renew'), at: ms, forMs: ms, node }),
  /** The agent goes down and comes back with this version of the protocol. */
  z.object({ kind: z.literal('upgrade'), at: ms, forMs: ms, node, version: z.number().int().min(1) }),
  /**
   * Root asks the machine to leave the cluster. Once it is out, it is switched off. With `staysAfterMs` root changes its
   * mind after this time, and the machine must be a member in the end. Not a fault.
   */
  z.object({ kind: z.literal('leave'), at: ms, node, staysAfterMs: ms.optional() }),
  /** The operator orders on this machine to remove one that is off, if there is any. Not a fault. */
  z.object({ kind: z.literal('remove'), at: ms, node }),
  /**
   * `auto`: the operator orders on this machine to found without those whose disks are gone by then, and with `offToo`
   * without those that are off. Not a fault.
   */
  z.object({ kind: z.literal('start-without'), at: ms, node, offToo: z.boolean().optional() }),
  /** k3s neither starts nor answers on this machine. */
  z.object({ kind: z.literal('k3s-hang'), at: ms, forMs: ms, node }),
  /** Nobody can look at k3s on this machine. It runs on. */
  z.object({ kind: z.literal('k3s-unseen'), at: ms, forMs: ms, node }),
  /** The certificates of k3s on this machine end soon. A restart renews them. */
  z.object({ kind: z.literal('k3s-renewal'), at: ms, node }),
  /** The k3s binary of this machine is gone. What runs goes on. */
  z.object({ kind: z.literal('k3s-missing'), at: ms, forMs: ms, node }),
  /**
   * A member that lies. It votes twice in a ballot and shows both votes to all (`equivocate`) or one to each
   * (`two-faced`), proposes a plan that breaks a promise, forges messages, floods, is silent as a voter, replays old
   * messages, adds a field that this version does not know (`newer`), or sends so much that no room is left for others
   * (`smother`). It invents machines and lets them in with the voucher of the site (`overdraw`), hands out a secret of its
   * own (`false-secret`), gives orders with an operator key that was replaced (`old-key`), or certifies with its like, who
   * must be a majority of the voters, what no operator has ordered (`conspire`). Its record claims a plan that does not
   * exist (`false-plan`).
   */
  z.object({ kind: z.literal('lie'), at: ms, forMs: ms, node, how: lie }),
  /**
   * The operator bans machines, by number or by what they are then, with an order on another one. Like all orders about
   * access, it is no fault.
   */
  z.object({
    kind: z.literal('ban'),
    at: ms,
    node,
    whom: z.array(z.union([node, z.enum(['leader', 'server', 'initialiser'])])).min(1),
  }),
  /** The operator says who may come in from now on. */
  z.object({
    kind: z.literal('admission'),
    at: ms,
    node,
    admission: z.enum(['open', 'approve', 'voucher']),
    isHasty,
  }),
  /** The operator gives the network another secret. */
  z.object({ kind: z.literal('rotate'), at: ms, node, isHasty }),
  /**
   * The operator rolls out an image or a configuration through this machine, or changes what is rolled out: `resume` goes on without the
   * machines on which it failed. `flaws`: what is wrong with it, and where. Not a fault.
   */
  z.object({
    kind: z.literal('roll-out'),
    at: ms,
    node,
    how: z.enum([
      'image',
      'config',
      'pause',
      'resume',
      'abort',
      'push',
      'restart',
      'delegate',
      'override',
      'hold',
      'unhold',
    ]),
    /** With `image`: the site follows a channel from now on. `push` puts an image there, which this machine finds. */
    follows: z.boolean().optional(),
    /** With `push`: another key than the site's has signed the image. */
    isForeign: z.boolean().optional(),
    /** Number of the image, or of the configuration. */
    image: z.number().int().min(1).max(255).optional(),
    flaws: z.array(z.object({ node, how: z.enum(['hangs', 'breaks k3s', 'does not fit']) })).optional(),
    /** How many workers may restart at once; 1 by default. */
    workers: z.number().int().min(1).optional(),
    /** A check of the operator must succeed between two restarts. */
    isChecked: z.boolean().optional(),
  }),
  /** The operator replaces its key by a second one. */
  z.object({ kind: z.literal('replace-key'), at: ms, node, isHasty }),
  /**
   * The operator runs a command on this machine, and repeats it for a while if it is refused. `heal` keeps this machine's
   * side. `forge`: root signs a recovery with a key of its own. `age`: how many newer backups `restore` passes over.
   * `stolen`: the machine that `rekey` or `ban` bans.
   */
  z.object({
    kind: z.literal('command'),
    at: ms,
    node,
    how: z.enum(['recover', 'restore', 'rekey', 'heal', 'ban', 'forge']),
    age: z.number().int().min(0).optional(),
    stolen: node.optional(),
  }),
  /**
   * Waits from `at` on until a machine, the actor, reaches a step, and strikes `afterMs` later. An actor that crashes does
   * so right after its next write, before it sends anything.
   */
  z.object({
    kind: z.literal('at-step'),
    at: ms,
    forMs: ms,
    node,
    step: z.enum(recoverySteps),
    afterMs: ms,
    what: z.enum(['node returns', 'actor crashes', 'actor loses power', 'actor dies', 'all lose power']),
  }),
  /** k3s permanently refuses the next source that any machine restores. */
  z.object({ kind: z.literal('bad-source'), at: ms, node }),
])

/** One fault of a plan. */
export type Fault = z.infer<typeof faultSchema>
export type Command = Extract<Fault, { kind: 'command' }>
export type AtStep = Extract<Fault, { kind: 'at-step' }>

/**
 * What a healed cluster must survive: a time without events (L5), the death of its leader while the operator gives an
 * order (L6, L4), of one server or two (L3), of a server whose successor halts (L3), a power loss of the whole site (S15),
 * a machine that leaves, two servers that leave together, the removal of a dead worker or server, new flags of k3s, a
 * server that somebody deletes from Kubernetes, a reset of the cluster (L3), the ban of a living machine, another
 * secret while one machine is off, and a second request about access while the first is pending (L7), and the
 * death of each server in turn beside a witness (L3).
 */
export const trials = [
  'quiet',
  'leader-dies',
  'server-dies',
  'two-servers-die',
  'successor-halts',
  'power-cut',
  'leave',
  'leave-together',
  'remove-worker',
  'remove-server',
  'new-flags',
  'node-deleted',
  'cluster-reset',
  'ban',
  'new-secret',
  'two-requests',
  'each-server-dies',
  'k3s-hangs',
  'containerd-hangs',
  'k3s-stays-hung',
  'containerd-stays-hung',
  'disk-freezes',
  'polls-hang',
] as const
export type Trial = (typeof trials)[number]

/** A machine that is not like the others. */
const unlike = z.object({
  node,
  /** Its configuration wants a cluster of this many machines. */
  expect: z.number().int().min(1).optional(),
  /** Its configuration wants this many servers. */
  controlPlane: z.number().int().min(1).max(7).optional(),
  /** It runs as a live system: nothing is installed on it. */
  live: z.boolean().optional(),
  /** Its failure domain. */
  zone: z.string().optional(),
  /** It never runs the control plane. */
  worker: z.boolean().optional(),
  /** Its configuration has the role `witness`. */
  witness: z.boolean().optional(),
  /** Its configuration has `stretch: true`. */
  stretch: z.boolean().optional(),
})

/** How one machine differs from the others. */
export type Unlike = z.infer<typeof unlike>

/** A whole plan. */
export const planSchema = z.object({
  format: z.literal('muster-plan/1'),
  /** What once went wrong under this plan: the reason why it is kept in `simulations/corpus`. */
  broke: z.string().optional(),
  seed: z.number().int().min(0),
  nodes: z.number().int().min(1).max(10_000),
  bootstrap: z.discriminatedUnion('mode', [
    z.object({ mode: z.literal('expect'), expect: z.number().int().min(1) }),
    z.object({
      mode: z.literal('tolerate'),
      expect: z.number().int().min(1),
      tolerate: z.number().int().min(0),
      slack: z.number().int().min(0),
    }),
    /** Machines by number; they stand for the identities of their first disks. */
    z.object({ mode: z.literal('voters'), voters: z.array(node).min(1) }),
    z.object({ mode: z.literal('auto') }),
  ]),
  controlPlane: z.number().int().min(1).max(7),
  /** When each machine gets power for the first time. */
  boots: z.array(ms),
  /** Multicast reaches machines of the same segment only; others meet in the DHT. */
  segments: z.array(z.number().int().min(0)),
  /** Pairs that can never connect (both behind a NAT). */
  noPath: z.array(z.tuple([node, node])),
  /** The NAT that each machine is behind, 0: none. Machines behind two different ones can never connect. */
  nats: z.array(z.number().int().min(0)).optional(),
  /**
   * Where each machine stands. Between two places there is NAT: a link needs one end that is reachable, or else a relay.
   * Every reachable machine relays. Left out: links have no kind, and nothing is relayed.
   */
  places: z.array(z.object({ place: z.number().int().min(0), isReachable: z.boolean() })).optional(),
  /** A `muster relay` outside the site, and when it is down. The healing repairs it, or sets one up. */
  relay: z.object({ outages: z.array(z.object({ at: ms, forMs: ms })) }).optional(),
  /** Version of the protocol of each machine at its first start; 1 by default. */
  versions: z.array(z.number().int().min(1)).optional(),
  /** Machines that run the previous release at first. The others run the current core. */
  previous: z.array(node).optional(),
  /** The level that these announce, by default their highest. With a lower one they write the forms of an older release. */
  level: z.number().int().min(1).optional(),
  /** Who comes in, as the files of all machines say it; by default everybody with the token. */
  admission: z.enum(['approve', 'voucher']).optional(),
  /** How many machines the voucher in these files lets in; by default as many as there are. */
  vouched: z.number().int().min(1).optional(),
  /** When that voucher expires; by default never. */
  voucherEndsAt: ms.optional(),
  /** By how many seconds the date on each machine is wrong; negative: it is behind. */
  dateErrors: z.array(z.number().int()).optional(),
  /** The wall clocks, which the agents then set, and by which k3s' certificates are valid or not. L11 is checked. */
  clocks: z
    .object({
      /** Without a battery a machine starts in 1970. */
      machines: z.array(z.object({ hasBattery: z.boolean(), errorSeconds: z.number().int() })),
      /** A person or NTP sets a clock. */
      steps: z.array(z.object({ at: ms, node, errorSeconds: z.number().int(), byNtp: z.boolean() })),
      /** So much time passes in this moment. */
      absence: z.object({ at: ms, seconds: z.number().int().min(0) }).optional(),
    })
    .optional(),
  /**
   * Machines of others, which know the token and nothing else: when each comes, how it lies, and whether they found a
   * cluster of their own. Only for sites that are closed: elsewhere the token is the key.
   */
  strangers: z.array(z.object({ at: ms, how: lie, founds: z.boolean() })).optional(),
  /** The size of the range in `muster.lan`. */
  lan: z.number().int().min(1).max(200).optional(),
  /** Machines that are not like the others. */
  unlike: z.array(unlike).optional(),
  network: z.object({
    delayMs: range,
    /** Share of messages that take `tailMs`. */
    tail: share,
    tailMs: range,
    loss: share,
    duplicate: share,
    /** Share of DHT answers that name somebody who does not exist. */
    stale: share,
  }),
  disk: z.object({ syncMs: range }),
  /** Each clock runs faster or slower by up to this share. */
  drift: z.number().min(0).max(0.2),
  k3s: z.object({ startMs: range, failure: share, lostReply: share }),
  timers: z.record(z.string(), z.number()),
  /**
   * Clients write to etcd, and backups are taken. R1 to R10 are checked. After the horizon, machines outside `core` are
   * dead for good, and the operator runs the commands that the protocol asks for.
   */
  hasData: z.boolean().optional(),
  faults: z.array(faultSchema),
  /** Faults end here. */
  horizonMs: ms,
  /** Machines that are healed at the horizon, with as many others as a quorum needs. The rest stays as it is. */
  core: z.array(node),
  /** The core must be one active cluster within this time after the horizon. */
  patienceMs: ms,
  /** Run one after the other when the healed machines are an active cluster. */
  trials: z.array(z.enum(trials)).optional(),
  /** `real`: keys sign with Ed25519 and messages pass through the codec; slow, so for a share of the seeds. */
  crypto: z.enum(['tagged', 'real']),
})

/** Everything that will happen to a virtual site. */
export type Plan = z.infer<typeof planSchema>
