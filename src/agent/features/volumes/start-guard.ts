import { join } from 'node:path'
import type { Waiting } from '../../../core/model/condition.ts'
import { historyOf } from '../../../core/model/epoch.ts'
import { waitFor } from '../../../core/status/condition-log.ts'
import { JsonCache } from '../../../system/json-cache.ts'
import type { K3sSteps } from '../../local-k3s.ts'
import type { Uses } from '../../runtime/feature.ts'

interface StartGuardInit extends Uses<'root' | 'config' | 'glance' | 'now'> {
  /** Sets aside each directory of this node that has later data elsewhere. If it throws, k3s does not start yet. */
  readonly setOutdatedAside: () => Promise<void>
}

/**
 * Another etcd may name a directory that later data has replaced, and the kubelet would mount it at once. So a node checks
 * its directories before it first starts k3s in a history, whichever command began that and whenever the node learns of it.
 */
export class StartGuard {
  readonly #init: StartGuardInit
  readonly #checked: JsonCache<string>
  #waiting: readonly Waiting[] = []

  constructor(init: StartGuardInit) {
    this.#init = init
    this.#checked = new JsonCache(join(init.root, init.config.stateDirectory, 'volume-history.json'))
  }

  get waiting(): readonly Waiting[] {
    return this.#waiting
  }

  around(k3s: K3sSteps): K3sSteps {
    return {
      run: async (step) => {
        if (step.kind === 'start') await this.#check()
        return k3s.run(step)
      },
      observe: () => k3s.observe(),
    }
  }

  async #check(): Promise<void> {
    const { glance, now, setOutdatedAside } = this.#init
    const header = glance().chain.newest?.plan.header
    if (header === undefined) return
    const history = historyOf(header)
    // 0.4.0 has kept no record.
    const checked = (await this.#checked.load()) ?? (header.epoch === 0 ? history : '')
    if (checked !== history) {
      const message = "Before k3s starts, checking whether this node's volumes have later data elsewhere."
      this.#waiting = [{ ...waitFor('volumes', message), since: now() }]
      await setOutdatedAside().finally(() => (this.#waiting = []))
    }
    await this.#checked.save(history)
  }
}
