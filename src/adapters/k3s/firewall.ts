import { accessKeyOf, shortName } from '../../core/k3s/files.ts'
import type { AccessRule } from '../../core/k3s/types.ts'
import type { RunProgram } from '../../core/ports.ts'
import { messageOf, MusterError } from '../../errors/index.ts'
import type { ApiSources } from './firewall-rules.ts'
import { forwardRules, inputRules, preroutingRules } from './firewall-rules.ts'
import type { FirewallWatch } from './firewall-watch.ts'

const table = 'inet muster'
const chain = `${table} k3s_api`

/**
 * Sets the firewall for k3s (S14). Until `active`, only this node, its pods and the overlay addresses of the initial
 * servers can reach the API. Afterwards any source in `from` can, but etcd and flannel stay restricted to the overlay.
 * Only `routedFrom` is routed into the cluster's networks, and banned nodes reach none of this. The nftables table
 * `muster` is replaced in one transaction. Resolves with the script that was loaded. Throws ERR_API_GUARD.
 */
export async function setAccess(
  exec: RunProgram,
  rule: AccessRule,
  from?: ApiSources,
  routedFrom: readonly string[] = [],
): Promise<string> {
  const load = async (hasFib: boolean): Promise<string> => {
    const script = rulesFor(rule, from, routedFrom, hasFib)
    await change(exec, script)
    return script
  }
  // Some vendor kernels lack the module nft_fib_inet, which k3s itself does not need.
  return load(true).catch(() => load(false))
}

/** Removes the rules, if there are any. Throws ERR_API_GUARD. */
export async function removeAccess(exec: RunProgram): Promise<void> {
  if ((await listRules(exec)) !== '') await change(exec, `delete table ${table}\n`)
}

async function change(exec: RunProgram, script: string): Promise<void> {
  const result = await runNft(exec, ['-f', '-'], script)
  if (result.exitCode !== 0) throw new MusterError('ERR_API_GUARD', { detail: result.stderr.trim() })
}

/** `accessKeyOf` the rules in place; empty if there are none for these sources, or if they cannot be read. */
export async function readAccess(
  exec: RunProgram,
  from?: ApiSources,
  routedFrom: readonly string[] = [],
): Promise<string> {
  const [, key = '', sources] = /comment "access ([\w-]+) from (\w+)"/.exec(await listRules(exec)) ?? []
  return sources === sourcesKeyOf(from, routedFrom) ? key : ''
}

function sourcesKeyOf(from: ApiSources, routedFrom: readonly string[]): string {
  return `${from === undefined ? 'all' : shortName(from)}${routedFrom.length === 0 ? '' : shortName(routedFrom)}`
}

/** The chain as nftables shows it; empty if there is none, or if it cannot be read. */
async function listRules(exec: RunProgram): Promise<string> {
  try {
    const result = await runNft(exec, ['list', 'chain', ...chain.split(' ')], '')
    return result.exitCode === 0 ? result.stdout : ''
  } catch (error) {
    if (error instanceof MusterError) return ''
    throw error
  }
}

/** How long a result is reused. */
const accessLastsMs = 15_000

/** What `ApiFirewall` needs. */
export interface ApiFirewallInit {
  readonly exec: RunProgram
  readonly watch: Pick<FirewallWatch, 'keep' | 'end'>
  readonly from: ApiSources
  readonly routedFrom?: readonly string[] | undefined
}

/** The firewall rules, with a cache: every poll of k3s needs them, and reading them starts a program. */
export class ApiFirewall {
  readonly #init: ApiFirewallInit
  #known: { readonly key: string; readonly untilMs: number } | undefined
  /** How often the rules were set. What was read before the last time is out of date. */
  #sets = 0

  constructor(init: ApiFirewallInit) {
    this.#init = init
  }

  /** Undefined removes all rules, for machines that run no k3s. Throws ERR_API_GUARD. */
  async set(rule: AccessRule | undefined): Promise<void> {
    const { exec, from, routedFrom, watch } = this.#init
    try {
      if (rule === undefined) {
        await watch.end()
        await removeAccess(exec)
      } else {
        await watch.keep(chain, await setAccess(exec, rule, from, routedFrom))
      }
    } finally {
      this.#sets += 1
      this.#known = undefined
    }
  }

  /** `accessKeyOf` the rules in place. The cache expires, since the firewall may have been flushed. */
  async read(): Promise<string> {
    if (this.#known !== undefined && performance.now() < this.#known.untilMs) return this.#known.key
    const sets = this.#sets
    const key = await readAccess(this.#init.exec, this.#init.from, this.#init.routedFrom)
    if (sets === this.#sets) this.#known = { key, untilMs: performance.now() + accessLastsMs }
    return key
  }
}

async function runNft(exec: RunProgram, args: readonly string[], input: string): ReturnType<RunProgram> {
  try {
    return await exec(['nft', ...args], { input, timeoutMs: 10_000 })
  } catch (cause) {
    const detail = messageOf(cause)
    throw new MusterError('ERR_API_GUARD', { detail }, { cause })
  }
}

/** The nftables script of an access rule. */
export function rulesFor(
  rule: AccessRule,
  from?: ApiSources,
  routedFrom: readonly string[] = [],
  hasFib = true,
): string {
  const base = (name: string, hook: string, priority: number, rules: readonly string[]): string[] => [
    `add chain ${name} { type filter hook ${hook} priority ${priority}; policy accept; }`,
    ...rules.map((each) => `add rule ${name} ${each}`),
  ]
  const last = `counter drop comment "access ${accessKeyOf(rule)} from ${sourcesKeyOf(from, routedFrom)}"`
  return [
    `add table ${table}`,
    `delete table ${table}`,
    `add table ${table}`,
    // After connection tracking (-200), before DNAT (-100).
    ...base(`${table} k3s_routes`, 'prerouting', -110, preroutingRules(rule, routedFrom, hasFib)),
    ...base(`${table} k3s_forward`, 'forward', -5, forwardRules(rule, from)),
    ...base(chain, 'input', -5, [...inputRules(rule, from), last]),
    '',
  ].join('\n')
}
