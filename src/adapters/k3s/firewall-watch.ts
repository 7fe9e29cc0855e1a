import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import type { ServiceManager } from '../../core/ports.ts'
import { writeDurably } from '../../system/files.ts'

const name = 'muster-firewall'

/** Interval between checks, and so the longest time that the rules can be missing after a firewall reload. */
const pollSeconds = 10

/** `$0` is the file with the rules. Without the trap, its last `sleep` would outlive it. */
const script = (chain: string): string =>
  [
    `trap 'kill $!; exit 0' TERM`,
    `while sleep ${pollSeconds} & wait $!`,
    `do nft list chain ${chain} >/dev/null 2>&1 || nft -f "$0"`,
    'done',
  ].join('; ')

/**
 * A small service that restores the k3s firewall rules when they disappear, because reloading nftables flushes all
 * rules. It works without the agent. Like the k3s unit, it runs until the role ends or the machine reboots; after that,
 * k3s does not start before the agent has set the rules.
 */
export class FirewallWatch {
  readonly #services: Pick<ServiceManager, 'start' | 'stop'>
  readonly #path: string

  /** @param root prefix of all paths; empty on a machine */
  constructor(services: Pick<ServiceManager, 'start' | 'stop'>, root: string) {
    this.#services = services
    this.#path = join(root === '' ? '/' : root, 'run/muster/firewall.nft')
  }

  /** Keeps a script of nftables to be loaded again while its chain is missing. */
  async keep(chain: string, rules: string): Promise<void> {
    await writeDurably(this.#path, rules, 0o600)
    await this.#services.start({
      name,
      description: 'Firewall rules for Kubernetes, after a reload of the firewall',
      command: ['/bin/sh', '-c', script(chain), this.#path],
      environment: {},
      isPlain: true,
    })
  }

  async end(): Promise<void> {
    await this.#services.stop(name)
    await rm(this.#path, { force: true })
  }
}
