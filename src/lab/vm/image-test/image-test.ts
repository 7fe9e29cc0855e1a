import { constants, copyFileSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { messageOf, MusterError } from '../../../errors/index.ts'
import { makeNextVersion } from '../../../os/image/base/next-version.ts'
import { inspectImage } from '../../../os/image/inspect.ts'
import { requiredModules } from '../../../os/image/root/contract.ts'
import { signingKey } from '../../../os/image/signing.ts'
import { embeddedText } from '../../../system/embedded-text.ts'
import { type Finished, mustRun } from '../../run.ts'
import { labEnvironment, provideTools } from '../../tools.ts'
import { freePort } from '../free-port.ts'
import { readConsole, viewConsole } from '../stage.ts'
import { type Accelerator, hasPower } from '../state.ts'
import { acceleratorFor, memoryNeeded, type OtherIso, vmDefaults } from '../up.ts'
import { createVmLab, type VmLab } from '../vm-lab.ts'
import { Guest } from './guest.ts'
import { scratchDirectory } from '../../../system/disposable.ts'

// `muster image test`: one emulated machine lives through what every machine of a site will. It has a token of its own,
// and a network without a way out.

export interface ImageTestOptions extends OtherIso {
  /** Of the lab. */
  readonly name: string
  /** Where the machine's log goes if a step fails. */
  readonly log: string
  /** Leaves the machine running afterwards. */
  readonly keep: boolean
  /** For each step. Default: by the speed of the machine. */
  readonly timeoutMs?: number | undefined
  readonly say: (line: string) => void
  readonly signal: AbortSignal
}

export interface ImageTestResult {
  readonly version: string
  readonly accelerator: Accelerator
  readonly steps: readonly { readonly name: string; readonly ms: number }[]
  /** Why k3s did not run; empty if it did. */
  readonly withoutK3s: string
}

const machine = 'm1'
const stepMs = { kvm: 600_000, tcg: 3_600_000 } as const
/** Each login costs an emulated machine some seconds. */
const pollMs = { kvm: 1_000, tcg: 10_000 } as const
const connectSeconds = { kvm: 10, tcg: 45 } as const
const progressMs = 30_000

export const podScript: string = embeddedText(new URL('pod.sh', import.meta.url))
const containerScript = `MODULES='${Object.values(requiredModules).slice(1).join(' ')}'\n${embeddedText(new URL('container.sh', import.meta.url))}`
const upgradeScript = embeddedText(new URL('upgrade.sh', import.meta.url))

/** Throws ERR_IMAGE_TEST, and as `startVms` does. */
export async function testImage(options: ImageTestOptions): Promise<ImageTestResult> {
  const { iso, say } = options
  const { manifest, faults } = inspectImage(iso)
  if (faults.length > 0) throw new MusterError('ERR_VM_IMAGE', { path: iso, detail: faults.join('; ') })
  const environment = labEnvironment(await provideTools(['ssh', 'ssh-keygen'], say))
  using scratch = scratchDirectory(join(tmpdir(), 'muster-image-test-'))
  const accelerator = await acceleratorFor(options, scratch.path, say)
  const hasK3s = memoryNeeded(iso) === vmDefaults.k3sMemoryMiB
  const withoutK3s = !hasK3s
    ? 'the image has no k3s'
    : accelerator === 'tcg'
      ? 'without KVM, k3s is too slow to start'
      : ''
  await mustRun(['ssh-keygen', '-q', '-t', 'ed25519', '-N', '', '-f', join(scratch.path, 'id')], {
    environment,
  })
  const keys = [readFileSync(join(scratch.path, 'id.pub'), 'utf8').trim()]
  const port = await freePort()
  const lab = await createVmLab({
    ...options,
    nodes: 1,
    start: false,
    k3s: withoutK3s === '',
    sshPort: port,
    diskBytes: (4 + Math.ceil((12 * manifest.files['root.img'].bytes) / 2 ** 30)) * 2 ** 30,
    memoryMiB: Math.max(1_536, memoryNeeded(iso)),
    more: `users: ${JSON.stringify([{ name: 'admin', groups: ['admin'], ssh_authorized_keys: keys }])}\n`,
  })
  const { directory } = lab.state
  const guest = new Guest(directory, port, connectSeconds[accelerator], environment)
  try {
    writeFileSync(join(directory, 'id'), readFileSync(join(scratch.path, 'id')), { mode: 0o600 })
    const test = new ImageTest(lab, guest, options)
    const reason = await test.run(manifest, withoutK3s)
    return { version: manifest.version, accelerator, steps: test.steps, withoutK3s: reason }
  } finally {
    if (options.keep)
      say(`The machine stays on. Log in: ${guest.login}\nRemove it: muster vm down --name ${options.name}`)
    else await lab.down()
  }
}

class ImageTest {
  readonly steps: { name: string; ms: number }[] = []
  readonly #lab: VmLab
  readonly #guest: Guest
  readonly #options: ImageTestOptions
  /** Ends the current step. */
  #signal: AbortSignal
  #awaited = ''

  constructor(lab: VmLab, guest: Guest, options: ImageTestOptions) {
    this.#lab = lab
    this.#guest = guest
    this.#options = options
    this.#signal = options.signal
  }

  /** Returns why no pod has run; empty if one has. */
  async run(
    image: { readonly imageId: string; readonly version: string },
    withoutK3s: string,
  ): Promise<string> {
    await this.#step('install', () => this.#awaitBoot(2))
    await this.#step('login', () => this.#awaitLogin(2, image.imageId))
    let reason = withoutK3s
    await this.#step('health check', async () => {
      await this.#awaitHealth(2)
      if (reason === '' && (await this.#must('ls /usr/lib/muster/airgap 2>/dev/null; true')) === '')
        reason = "the image lacks k3s' container images (--airgap), and the machine has no internet"
    })
    const script = reason === '' ? podScript : containerScript
    await this.#step(reason === '' ? 'pod' : 'container', () => this.#must(script, 'pod'))
    await this.#step('backup', () => this.#must(script, 'backup'))
    await this.#step('upgrade', async () => {
      await this.#reboot(3, await this.#stageNext())
      await this.#must(script, 'data')
    })
    await this.#step('rollback', async () => {
      await this.#must('muster machine rollback')
      await this.#reboot(4, image.imageId)
      await this.#must(script, 'data')
    })
    return reason
  }

  async #step(name: string, work: () => Promise<unknown>): Promise<void> {
    const { say, signal, timeoutMs = stepMs[this.#lab.state.settings.accelerator] } = this.#options
    const beganAt = performance.now()
    const seconds = (): string => ((performance.now() - beganAt) / 1_000).toFixed(0)
    const late = AbortSignal.timeout(timeoutMs)
    this.#signal = AbortSignal.any([signal, late])
    const progress = setInterval(
      () => say(`  ${name}: waiting for ${this.#awaited} (${seconds()} s)`),
      progressMs,
    )
    try {
      await work()
    } catch (error) {
      signal.throwIfAborted()
      await this.#saveLog()
      const detail = late.aborted
        ? `it was still waiting for ${this.#awaited} after ${seconds()} s`
        : messageOf(error)
      throw new MusterError(
        'ERR_IMAGE_TEST',
        { step: name, detail, log: this.#options.log },
        { cause: error },
      )
    } finally {
      clearInterval(progress)
    }
    this.steps.push({ name, ms: Math.round(performance.now() - beganAt) })
    say(`ok  ${name.padEnd(14)}${seconds().padStart(5)} s`)
  }

  /** The console, and the journal if the machine still lets its owner in. */
  async #saveLog(): Promise<void> {
    const { log, say } = this.#options
    const script =
      'journalctl --boot --no-pager --output short-monotonic; tail -n 5 /tmp/retry.log 2>/dev/null'
    const journal = await this.#guest.run(script, AbortSignal.timeout(60_000)).catch(() => undefined)
    const lines = `${this.#lab.console(machine)}\n${journal?.stdout ?? ''}`
      .trimEnd()
      .replaceAll(/[^\P{Cc}\n]/gu, '')
    mkdirSync(dirname(log), { recursive: true })
    writeFileSync(log, `${lines}\n`)
    for (const line of lines.split('\n').slice(-30)) say(`  | ${line}`)
  }

  /** Polls until `isDone`. Throws as soon as the console shows that the machine will not get there. */
  async #until(
    boots: number,
    isDone: (seen: number, note: string) => Promise<boolean> | boolean,
  ): Promise<void> {
    for (;;) {
      const log = readConsole(this.#lab.paths(machine).console, 2 ** 24)
      const { boots: seen, note, hasPanicked } = viewConsole(log)
      const ofInstaller = boots === 2 && seen < 2 ? /muster: (.*)\r?\n.*\(ERR_\w+\)/.exec(log) : null
      const [, failure] = /this boot has failed: ([^;\r\n]*)/.exec(log) ?? ofInstaller ?? []
      if (hasPanicked || failure !== undefined) throw new Error(failure?.replace(/\.$/, '') ?? note)
      if (seen > boots) throw new Error('the machine has rebooted unexpectedly')
      // After a reset, the emulated firmware can get stuck in its timer interrupt. So each boot gets a new QEMU.
      if (!this.#lab.machines.every(hasPower)) await this.#lab.start(machine, { exitsAtReboot: true })
      if (await isDone(seen, note)) return
      await sleep(pollMs[this.#lab.state.settings.accelerator], undefined, { signal: this.#signal })
    }
  }

  #awaitBoot(boots: number): Promise<void> {
    return this.#until(boots, (seen, note) => {
      this.#awaited =
        boots > 2 ? 'the reboot' : note === '' ? 'the installer to start' : `the installer (${note})`
      return seen === boots
    })
  }

  #awaitLogin(boots: number, imageId: string): Promise<void> {
    this.#awaited = 'sshd'
    return this.#until(boots, async () => {
      const { code, stdout, stderr } = await this.#guest.run('cat /run/muster/boot.json', this.#signal)
      if (/Permission denied|Host key verification failed|^sudo(-rs)?: /m.test(stderr) && code !== 0)
        throw new Error(lastLine(stderr))
      if (code === 0 && !stdout.includes(`"mode":"installed","imageId":"${imageId}"`))
        throw new Error('the machine has booted another image')
      return code === 0
    })
  }

  async #awaitHealth(boots: number): Promise<void> {
    this.#awaited = 'the health check of the boot'
    const script =
      'until systemctl is-active --quiet muster-health; do sleep 5; done; systemctl --failed --plain --no-legend'
    await this.#until(boots, async () => {
      const { code, stdout } = await this.#guest.run(script, this.#signal)
      for (const [unit] of stdout.matchAll(/^\S+/gm))
        this.#options.say(`warning: the unit ${unit} has failed`)
      return code === 0
    })
  }

  /** Writes the same image under the next version to the other slot. Returns its id. */
  async #stageNext(): Promise<string> {
    const { directory, settings } = this.#lab.state
    const [next, key] = [join(directory, 'next.iso'), signingKey(join(directory, 'next.key'), true)]
    copyFileSync(settings.iso, next, constants.COPYFILE_FICLONE)
    const { version, imageId } = makeNextVersion(next, key)
    await this.#lab.insert(machine, next)
    await this.#must(upgradeScript, version, key.publicPem)
    return imageId
  }

  async #reboot(boots: number, imageId: string): Promise<void> {
    await this.#run('systemctl reboot --no-block')
    await this.#awaitBoot(boots)
    await this.#awaitLogin(boots, imageId)
    await this.#awaitHealth(boots)
  }

  /** A busy machine may not answer in time, and has then not got the script. */
  async #run(script: string, ...words: readonly string[]): Promise<Finished> {
    for (;;) {
      const result = await this.#guest.run(script, this.#signal, ...words)
      if (result.code !== 255 || !result.stderr.includes('timed out during banner exchange')) return result
    }
  }

  async #must(script: string, ...words: readonly string[]): Promise<string> {
    this.#awaited = 'a command in the machine'
    const { code, stdout, stderr } = await this.#run(script, ...words)
    if (code !== 0) throw new Error(lastLine(stderr) || `a command exited with ${code}`)
    return stdout.trim()
  }
}

/** Or muster's error, which its hint follows. */
function lastLine(output: string): string {
  const lines = output
    .replaceAll(/[^\P{Cc}\n]/gu, '')
    .trim()
    .split('\n')
  return (lines.findLast((line) => line.includes('ERR_')) ?? lines.at(-1) ?? '').replace(/\.$/, '')
}
