import { MusterError } from '../../errors.ts'
import type { SlotStatus } from '../../os/model/slots.ts'
import type { Invocation } from '../command.ts'
import type { Destination } from '../far/destination.ts'
import type { FarResult } from '../far/far-shell.ts'
import { runScriptThere } from '../far/far-shell.ts'
import type { ImageArchive } from './image-archive.ts'

// What muster 0.1.0 can do on a machine, through ssh: it takes an image from a file, and restarts into it.

/** How far a machine is with an image. */
export type OlderState =
  | { readonly kind: 'lacks' }
  /** It lies in the free slot and starts next. */
  | { readonly kind: 'staged' }
  /** It runs, and has not proved itself yet. */
  | { readonly kind: 'trial' }
  | { readonly kind: 'good' }
  /** The machine tried it, and went back. */
  | { readonly kind: 'rejected'; readonly reason: string }

/** The archive lies where there is room; whatever an interrupted try left is written over. */
const receive = `file=/persist/muster-upgrade.tar
trap 'rm -f "$file"' EXIT
trap 'exit 1' HUP INT TERM
mountpoint -q /persist || { echo "its data partition is not mounted" >&2; exit 1; }
left=$(df -B1 --output=avail /persist | tail -n1)
[ "$left" -gt "$1" ] || { echo "there is no room for $1 bytes on /persist" >&2; exit 1; }
cat >"$file"
[ "$(stat -c %s "$file")" = "$1" ] || { echo "the image did not arrive whole" >&2; exit 1; }
muster upgrade --source "file:$file"`

/**
 * With the manifest alone, muster finds the image in its slot and only restarts. Before that it looks once more whether
 * etcd can miss the machine.
 */
const restart = `directory=/run/muster-upgrade
mkdir -p "$directory" && tar -xf - -C "$directory" && muster upgrade --source "dir:$directory" --reboot`

/** The note lets the new image know that pods may come again. A node that a person cordoned gets none. */
const drain = `[ "$(kubectl get node "$1" -o 'jsonpath={.spec.unschedulable}')" = true ] ||
  kubectl annotate --overwrite node "$1" muster/drained=restart >/dev/null
kubectl drain "$1" --ignore-daemonsets --delete-emptydir-data --timeout="$2s"`

const release = `[ "$(kubectl get node "$1" -o 'jsonpath={.metadata.annotations.muster/drained}')" = restart ] || exit 0
kubectl annotate node "$1" muster/drained- >/dev/null; kubectl uncordon "$1"`

/** The exit code 255 would be taken for a failure of ssh. */
const check = `sh -c "$1" || { code=$?; exit $((code == 255 ? 1 : code)); }`

const releaseMsMax = 20_000

/** A machine whose muster takes no part in a roll-out. */
export class OlderMachine {
  readonly #destination: Destination
  readonly #invocation: Pick<Invocation, 'terminal' | 'signal'>

  constructor(destination: Destination, invocation: Pick<Invocation, 'terminal' | 'signal'>) {
    this.#destination = destination
    this.#invocation = invocation
  }

  async look(imageId: string): Promise<OlderState> {
    const { stdout } = await this.#must('muster slots -o json')
    const { slots, rejected } = JSON.parse(stdout) as {
      readonly slots: readonly SlotStatus[]
      readonly rejected: readonly { readonly imageId: string; readonly reason: string }[]
    }
    const own = slots.filter((slot) => slot.imageId === imageId)
    const fault = rejected.find((one) => one.imageId === imageId)
    if (fault !== undefined) return { kind: 'rejected', reason: fault.reason }
    if (own.some(({ running }) => running)) return { kind: own.some(({ good }) => good) ? 'good' : 'trial' }
    return { kind: own.some(({ next }) => next) ? 'staged' : 'lacks' }
  }

  /** Copies an image there, and has it written to the free slot. */
  async install(image: ImageArchive, onProgress: (share: number) => void): Promise<void> {
    const counted = async function* (): AsyncGenerator<Uint8Array> {
      let sent = 0
      for await (const part of image.whole()) {
        yield part
        sent += part.byteLength
        onProgress(sent / image.bytes)
      }
    }
    await this.#must(receive, [String(image.bytes)], counted())
  }

  /** Restarts the machine into the image. Returns why it must wait; undefined: it restarts. */
  async restart(image: ImageArchive): Promise<string | undefined> {
    const result = await this.#run(restart, [], image.label()).catch((error: unknown) => {
      // The connection may end before the command has said how it ended.
      if (error instanceof MusterError && error.code === 'ERR_SSH') return undefined
      throw error
    })
    if (result === undefined || result.code === 0 || result.code > 128) return undefined
    if (result.stderr.includes('ERR_SERVER_NEEDED')) return lastError(result)
    throw this.#failed(result)
  }

  /** Moves the pods of a node away; this machine is a server. Returns why not all could move; empty if they did. */
  async drain(node: string, seconds: number): Promise<string> {
    const result = await this.#run(drain, [node, String(seconds)])
    return result.code === 0 ? '' : lastError(result)
  }

  /** Lets pods come to a node again that was drained here, even after an interrupt. Who cannot be told keeps the note. */
  async release(node: string): Promise<void> {
    const invocation = { terminal: this.#invocation.terminal, signal: AbortSignal.timeout(releaseMsMax) }
    await runScriptThere(this.#destination, release, [node], invocation).catch(() => undefined)
  }

  /** Runs the check of the operator. Returns why it fails; undefined if it succeeds. */
  async check(command: string): Promise<string | undefined> {
    const result = await this.#run(check, [command])
    return result.code === 0 ? undefined : lastError(result)
  }

  #run(script: string, words: readonly string[] = [], input?: AsyncIterable<Uint8Array>): Promise<FarResult> {
    return runScriptThere(this.#destination, script, words, this.#invocation, input)
  }

  async #must(
    script: string,
    words: readonly string[] = [],
    input?: AsyncIterable<Uint8Array>,
  ): Promise<FarResult> {
    const result = await this.#run(script, words, input)
    if (result.code !== 0) throw this.#failed(result)
    return result
  }

  #failed(result: FarResult): MusterError {
    return new MusterError('ERR_OLDER_MACHINE', { name: this.#destination.name, detail: lastError(result) })
  }
}

/** What muster or another program gave as the reason, without the hint that muster adds. */
function lastError({ code, stderr, stdout }: FarResult): string {
  const lines = (stderr.trim() || stdout.trim()).split('\n').map((line) => line.trim())
  const own = lines.findLast((line) => line.startsWith('muster: ')) ?? lines.at(-1) ?? ''
  return own.replace(/^(muster|error): |\.$/g, '') || `exit code ${code}`
}
