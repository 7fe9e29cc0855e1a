import { setTimeout as sleep } from 'node:timers/promises'
import { embeddedText } from '../../system/embedded-text.ts'
import { MusterError } from '../../errors/index.ts'
import type { SlotStatus } from '../../os/model/slots.ts'
import type { Destination } from '../ssh/destination.ts'
import type { ScriptResult } from '../ssh/remote-script.ts'
import { runRemoteScript } from '../ssh/remote-script.ts'
import type { ImageArchive } from './image-archive.ts'

// What muster 0.1.0 can do over SSH: install an image from a file, and reboot into it.

/** The state of an image on a machine. */
export type ImageState =
  | { readonly kind: 'missing' }
  /** It is in the free slot, and boots next. */
  | { readonly kind: 'staged' }
  /** It is running, but has not passed the health check yet. */
  | { readonly kind: 'trial' }
  | { readonly kind: 'good' }
  /** The machine tried it, and rolled back. */
  | { readonly kind: 'rejected'; readonly reason: string }

const receive = embeddedText(new URL('scripts/receive.sh', import.meta.url))
const reboot = embeddedText(new URL('scripts/reboot.sh', import.meta.url))
const drain = embeddedText(new URL('scripts/drain.sh', import.meta.url))
const etcd = embeddedText(new URL('scripts/etcd.sh', import.meta.url))
const uncordon = embeddedText(new URL('scripts/uncordon.sh', import.meta.url))

/** The exit code 255 would be taken for a failure of ssh. */
const check = `sh -c "$1" || { code=$?; exit $((code == 255 ? 1 : code)); }`

const uncordonTimeoutMs = 20_000
const burstBytes = 64 * 1_024

/** What is read of etcd's answers. Ids are decimal text. */
interface EtcdStatus {
  readonly header: { readonly member_id: string }
  readonly leader?: string
}
interface EtcdMembers {
  readonly members: readonly {
    readonly ID: string
    readonly peerURLs: readonly [string]
    readonly isLearner?: true
  }[]
}

/** A machine that runs muster 0.1.0, which does not support rollouts. */
export class LegacyMachine {
  readonly #destination: Destination
  readonly #signal: AbortSignal

  constructor(destination: Destination, signal: AbortSignal) {
    this.#destination = destination
    this.#signal = signal
  }

  async imageState(imageId: string): Promise<ImageState> {
    const { stdout } = await this.#runOrThrow('muster slots -o json')
    const { slots, rejected } = JSON.parse(stdout) as {
      readonly slots: readonly SlotStatus[]
      readonly rejected: readonly { readonly imageId: string; readonly reason: string }[]
    }
    const own = slots.filter((slot) => slot.imageId === imageId)
    const fault = rejected.find((one) => one.imageId === imageId)
    if (fault !== undefined) return { kind: 'rejected', reason: fault.reason }
    if (own.some(({ running }) => running)) return { kind: own.some(({ good }) => good) ? 'good' : 'trial' }
    return { kind: own.some(({ next }) => next) ? 'staged' : 'missing' }
  }

  /** Whether ssh logs in this way. */
  async isReachable(): Promise<boolean> {
    try {
      return (await this.#run('true')).code === 0
    } catch (error) {
      if (error instanceof MusterError && error.code === 'ERR_SSH') return false
      throw error
    }
  }

  /** Uploads an image, no faster than `bytesPerSecond`, and installs it in the free slot. */
  async install(
    image: ImageArchive,
    bytesPerSecond: number,
    onProgress: (share: number) => void,
  ): Promise<void> {
    const signal = this.#signal
    const counted = async function* (): AsyncGenerator<Uint8Array> {
      let sent = 0
      for await (const part of image.whole()) {
        for (let at = 0; at < part.byteLength; at += burstBytes) {
          const burst = part.subarray(at, at + burstBytes)
          yield burst
          sent += burst.byteLength
          onProgress(sent / image.bytes)
          // After each burst, so that time lost on a busy link is never made up for.
          if (Number.isFinite(bytesPerSecond))
            await sleep((1_000 * burst.byteLength) / bytesPerSecond, undefined, { signal })
        }
      }
    }
    await this.#runOrThrow(receive, [String(image.bytes)], counted())
  }

  /**
   * If this machine leads etcd, transfers leadership to the first of these servers that is a voter. Returns why that failed;
   * empty if it did not.
   * @param successors overlay addresses
   */
  async transferLeadership(successors: readonly string[]): Promise<string> {
    const ask = async <T>(path: string, body: object): Promise<T> =>
      JSON.parse((await this.#runOrThrow(etcd, [path, JSON.stringify(body)])).stdout) as T
    try {
      const { leader, header } = await ask<EtcdStatus>('maintenance/status', {})
      if (leader !== header.member_id) return ''
      const { members } = await ask<EtcdMembers>('cluster/member/list', {})
      const [next] = successors.flatMap((address) =>
        members.filter(({ peerURLs, isLearner }) => !isLearner && new URL(peerURLs[0]).hostname === address),
      )
      if (next !== undefined) await ask('maintenance/transfer-leadership', { targetID: next.ID })
      return ''
    } catch (error) {
      if (!(error instanceof MusterError)) throw error
      return String(error.details['detail'] ?? error.message)
    }
  }

  /** Reboots into the image. Returns why that must wait; undefined if the machine is rebooting. */
  async reboot(image: ImageArchive): Promise<string | undefined> {
    const result = await this.#run(reboot, [], image.label()).catch((error: unknown) => {
      // The connection may end before the exit code arrives.
      if (error instanceof MusterError && error.code === 'ERR_SSH') return undefined
      throw error
    })
    if (result === undefined || result.code === 0 || result.code > 128) return undefined
    if (result.stderr.includes('ERR_SERVER_NEEDED')) return lastError(result)
    throw this.#failed(result)
  }

  /** Drains a node, using this machine's kubectl. Returns why the drain failed; empty if it succeeded. */
  async drain(node: string, seconds: number): Promise<string> {
    const result = await this.#run(drain, [node, String(seconds)])
    return result.code === 0 ? '' : lastError(result)
  }

  /** Uncordons a node that `drain` cordoned, even after an abort. If that fails, the annotation stays. */
  async uncordon(node: string): Promise<void> {
    const signal = AbortSignal.timeout(uncordonTimeoutMs)
    await runRemoteScript(this.#destination, uncordon, [node], signal).catch(() => undefined)
  }

  /** Runs the check of the operator. Returns why it fails; undefined if it succeeds. */
  async check(command: string): Promise<string | undefined> {
    const result = await this.#run(check, [command])
    return result.code === 0 ? undefined : lastError(result)
  }

  #run(
    script: string,
    args: readonly string[] = [],
    input?: AsyncIterable<Uint8Array>,
  ): Promise<ScriptResult> {
    return runRemoteScript(this.#destination, script, args, this.#signal, input)
  }

  async #runOrThrow(
    script: string,
    args: readonly string[] = [],
    input?: AsyncIterable<Uint8Array>,
  ): Promise<ScriptResult> {
    const result = await this.#run(script, args, input)
    if (result.code !== 0) throw this.#failed(result)
    return result
  }

  #failed(result: ScriptResult): MusterError {
    return new MusterError('ERR_OLDER_MACHINE', { name: this.#destination.name, detail: lastError(result) })
  }
}

/** What muster or another program gave as the reason, without the hint that muster adds. */
function lastError({ code, stderr, stdout }: ScriptResult): string {
  const lines = (stderr.trim() || stdout.trim()).split('\n').map((line) => line.trim())
  const own = lines.findLast((line) => line.startsWith('muster: ')) ?? lines.at(-1) ?? ''
  return own.replace(/^(muster|error): |\.$/g, '') || `exit code ${code}`
}
