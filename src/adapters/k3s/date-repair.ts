import { mkdir, rename, writeFile } from 'node:fs/promises'
import { uptime } from 'node:os'
import { dirname, join } from 'node:path'
import type { DateFindings, DateRepair } from '../../core/model/time-ports.ts'
import { isJump, replaceable } from '../../core/model/time-ports.ts'
import { readIfThere } from '../../system/files.ts'
import { CertificateReader } from './certificate-dates.ts'
import type { K3sLayout } from './layout.ts'
import { layoutUnder, units } from './layout.ts'
import { endPods } from './pods.ts'
import { renewServingSecret } from './serving-secret.ts'

/** Port `DateRepair`, and what must happen before k3s starts. */
export class K3sDateRepair implements DateRepair {
  readonly #layout: K3sLayout
  readonly #nowMs: () => number
  readonly #reader: CertificateReader
  /** Holds `#bootTimeMs` as it was when k3s started. It outlives the agent, but not the pods. */
  readonly #markPath: string

  constructor(root: string, nowMs: () => number) {
    this.#layout = layoutUnder(root)
    this.#nowMs = nowMs
    this.#reader = new CertificateReader(this.#layout)
    this.#markPath = join(root, '/run/muster/k3s-clock')
  }

  async inspect(): Promise<DateFindings> {
    return { certificates: await this.#reader.read(), hasJumped: await this.#hasJumped() }
  }

  renewServingSecret(): Promise<boolean> {
    return renewServingSecret(this.#layout, '127.0.0.1', this.#nowMs())
  }

  /**
   * Call this while k3s is stopped. Moves invalid certificates aside, since k3s replaces missing ones but keeps those that
   * are not valid yet. After a jump, ends the pods: the kubelet starts them again with new tokens.
   */
  async beforeStart(): Promise<void> {
    // Read first, so that a step during this call still shows afterwards.
    const bootTimeMs = this.#bootTimeMs()
    const { certificates, hasJumped } = await this.inspect()
    for (const { kind, path } of replaceable(certificates, this.#nowMs())) {
      // The same request as that of `k3s certificate rotate`: the new certificate keeps the names of the old one.
      if (kind === 'serving') await writeFile(join(this.#layout.tls, 'dynamic-cert-regenerate'), '')
      else await rename(path, `${path}.invalid`)
    }
    if (hasJumped) await endPods(this.#layout.root, Object.values(units))
    await this.#mark(bootTimeMs)
  }

  /** When the machine booted, by the clock as it is now. Only a step changes it: the uptime includes a suspend. */
  #bootTimeMs(): number {
    return Math.round(this.#nowMs() - uptime() * 1_000)
  }

  async #hasJumped(): Promise<boolean> {
    const markedMs = Number.parseInt((await readIfThere(this.#markPath)) ?? '', 10)
    // k3s has not run in this boot, or an older muster started it.
    if (Number.isNaN(markedMs)) return false
    return isJump(this.#bootTimeMs() - markedMs)
  }

  async #mark(bootTimeMs: number): Promise<void> {
    await mkdir(dirname(this.#markPath), { recursive: true })
    await writeFile(this.#markPath, `${bootTimeMs}\n`)
  }
}
