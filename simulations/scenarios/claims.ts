import { nameOf, spanMs } from './syntax.ts'

/** What claims can ask of one machine at one moment; undefined: it is off. */
export interface HostLook {
  readonly clusterId: string | undefined
  readonly isActive: boolean
  /** k3s is ready here. */
  readonly isReady: boolean
  readonly role: string
  readonly waiting: readonly { readonly for: string; readonly have: number; readonly need: number }[]
}

/** A machine that is on and does not answer. */
export const silent: HostLook = {
  clusterId: undefined,
  isActive: false,
  isReady: false,
  role: '',
  waiting: [],
}

/** The site at one moment. */
export interface Look {
  readonly atMs: number
  readonly hosts: readonly (HostLook | undefined)[]
}

type Stage = 'chartered' | 'active' | 'ready'

/** One parsed expectation of a scenario. */
export type Claim =
  | {
      readonly kind: 'within'
      readonly stage: Stage
      readonly all: boolean
      readonly fromMs: number
      readonly toMs: number
    }
  | { readonly kind: 'servers'; readonly count: number; readonly fromMs: number; readonly toMs: number }
  | { readonly kind: 'never'; readonly stage: Stage }
  | { readonly kind: 'one cluster' }
  | {
      readonly kind: 'waits'
      readonly host: number | undefined
      readonly for: string
      readonly have: number
      readonly need: number
      readonly atMs: number | undefined
    }
  | { readonly kind: 'role'; readonly host: number; readonly role: string }
  | { readonly kind: 'off'; readonly host: number }

/** An example of each form of expectation, for messages. */
export const claimForms: readonly string[] = [
  'chartered within 10s',
  'active within 120s after 5m',
  'all ready within 3m',
  '5 servers within 3m after 20m',
  'never active',
  'never two clusters',
  'waits for machines 3/5 at 60s',
  'h2 waits for machines 3/5 at 60s',
  'role of h3 is worker',
  'h4 is off',
]

const span = String.raw`(\d+\s?(?:ms|s|m|h))`

/** Parses an expectation; undefined: it has none of the forms. */
export function readClaim(text: string): Claim | undefined {
  const words = text.trim().replaceAll(/\s+/g, ' ')
  if (words === 'never two clusters') return { kind: 'one cluster' }
  const never = /^never (chartered|active|ready)$/.exec(words)
  if (never !== null) return { kind: 'never', stage: never[1] as Stage }
  const within = new RegExp(`^(all )?(chartered|active|ready) within ${span}(?: after ${span})?$`).exec(words)
  if (within !== null) {
    const [, all, stage, length = '', after = '0s'] = within
    const fromMs = spanMs(after)
    return {
      kind: 'within',
      stage: stage as Stage,
      all: all !== undefined,
      fromMs,
      toMs: fromMs + spanMs(length),
    }
  }
  const servers = new RegExp(`^(\\d+) servers? within ${span}(?: after ${span})?$`).exec(words)
  if (servers !== null) {
    const [, count, length = '', after = '0s'] = servers
    const fromMs = spanMs(after)
    return { kind: 'servers', count: Number(count), fromMs, toMs: fromMs + spanMs(length) }
  }
  const waits = new RegExp(
    String.raw`^(?:h(\d+) )?waits for ([a-z0-9 ]+?) (\d+)/(\d+)(?: at ${span})?$`,
  ).exec(words)
  if (waits !== null) {
    const [, host, what = '', have, need, at] = waits
    return {
      kind: 'waits',
      host: host === undefined ? undefined : Number(host) - 1,
      for: what,
      have: Number(have),
      need: Number(need),
      atMs: at === undefined ? undefined : spanMs(at),
    }
  }
  const off = /^h(\d+) is off$/.exec(words)
  if (off !== null) return { kind: 'off', host: Number(off[1]) - 1 }
  const role = /^role of h(\d+) is (control-plane|worker)$/.exec(words)
  return role === null ? undefined : { kind: 'role', host: Number(role[1]) - 1, role: role[2] as string }
}

/** Judges a claim by all observations of a site, in order of time. Returns what was seen instead; empty: it holds. */
export function judgeClaim(claim: Claim, looks: readonly Look[]): string {
  switch (claim.kind) {
    case 'within': {
      const { fromMs, toMs, stage, all } = claim
      const isSo = (look: Look): boolean => hasReached(look, stage, all)
      // Machines that are off do not count, so `all` must stay true: else the moment before one comes back would do.
      const missed = all ? looks.findLast((look) => look.atMs <= toMs && !isSo(look)) : undefined
      const first = looks.find((look) => look.atMs >= Math.max(fromMs, missed?.atMs ?? 0) && isSo(look))?.atMs
      if (first === undefined) return `it never was ${stage}: ${describe(looks.at(-1))}`
      return first <= toMs ? '' : `it was ${stage} only after ${seconds(first)}`
    }
    case 'servers': {
      const { fromMs, toMs, count } = claim
      const span = looks.filter(({ atMs }) => atMs >= fromMs && atMs <= toMs)
      if (span.some((look) => serversIn(look) === count)) return ''
      const last = span.at(-1)
      return last === undefined ? 'nobody looked' : `there were ${serversIn(last)} at the end of that time`
    }
    case 'never': {
      const look = looks.find((one) => hasReached(one, claim.stage, false))
      return look === undefined ? '' : `it was ${claim.stage} after ${seconds(look.atMs)}`
    }
    case 'one cluster': {
      const first = looks.flatMap(clustersIn)[0]
      const look = looks.find((one) => clustersIn(one).some((id) => id !== first))
      return look === undefined ? '' : `there was a second cluster after ${seconds(look.atMs)}`
    }
    case 'waits':
      return judgeWaits(claim, looks)
    case 'role': {
      const role = looks.at(-1)?.hosts[claim.host]?.role ?? ''
      return role === claim.role ? '' : `at the end it is ${role === '' ? 'nothing yet' : role}`
    }
    case 'off':
      return looks.at(-1)?.hosts[claim.host] === undefined ? '' : 'at the end it is on'
  }
}

function judgeWaits(claim: Extract<Claim, { kind: 'waits' }>, looks: readonly Look[]): string {
  const { host, atMs } = claim
  // `at` means the last observation until then, which is what a user would have read.
  const asked = atMs === undefined ? looks : looks.filter((look) => look.atMs <= atMs).slice(-1)
  const matches = (one: HostLook | undefined): boolean =>
    one?.waiting.some(
      (wait) => wait.for === claim.for && wait.have === claim.have && wait.need === claim.need,
    ) === true
  if (asked.some(({ hosts }) => (host === undefined ? hosts.some(matches) : matches(hosts[host])))) return ''
  return `what was awaited then: ${describe(asked.at(-1))}`
}

function hasReached(look: Look, stage: Stage, all: boolean): boolean {
  // A stored plan stays `active` even when nothing works, so a server must be ready as well.
  const isServed = look.hosts.some((host) => host?.role === 'control-plane' && host.isReady)
  const reached = (host: HostLook): boolean =>
    stage === 'chartered'
      ? host.clusterId !== undefined
      : host.isActive && (stage === 'active' ? isServed : host.isReady)
  const present = look.hosts.filter((host) => host !== undefined)
  return all ? present.length > 0 && present.every(reached) : present.some(reached)
}

function serversIn({ hosts }: Look): number {
  return hosts.filter((host) => host?.role === 'control-plane' && host.isReady).length
}

function clustersIn(look: Look): readonly string[] {
  return look.hosts.flatMap((host) => host?.clusterId ?? [])
}

/** Describes each machine in a few words, for a failure. */
function describe(look: Look | undefined): string {
  if (look === undefined) return 'nobody looked'
  return look.hosts
    .map((host, index) => {
      if (host === undefined) return `${nameOf(index)} off`
      if (host === silent) return `${nameOf(index)} silent`
      const wait = host.waiting[0]
      if (wait !== undefined) return `${nameOf(index)} waits for ${wait.for} ${wait.have}/${wait.need}`
      return `${nameOf(index)} ${host.isReady ? 'ready' : host.isActive ? 'active' : 'idle'}`
    })
    .join(', ')
}

function seconds(ms: number): string {
  return `${(ms / 1_000).toFixed(1)}s`
}
