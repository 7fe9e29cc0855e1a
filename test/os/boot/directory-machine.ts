import { mkdirSync, mkdtempSync, readFileSync, rmSync, statSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import type { ProgramOptions, ProgramResult } from '../../../src/core/ports.ts'
import { commandVariable } from '../../../src/os/boot/apply-action.ts'
import type { Machine, MachineMode } from '../../../src/os/boot/machine.ts'

/** A directory that looks like a machine, with programs that do nothing but to be noted. */
export class DirectoryMachine implements Machine {
  readonly root: string = mkdtempSync(join(tmpdir(), 'muster-machine-'))
  readonly ran: string[][] = []
  readonly said: string[] = []
  /** Where the last program would have looked for others. */
  searchPath = ''
  /** What a program answers, by the beginning of its command line; others succeed. */
  readonly programs: Map<string, (argv: readonly string[]) => Partial<ProgramResult> | void> = new Map()
  /** What a URL answers; others are not reached. */
  readonly web: Map<string, string> = new Map()

  constructor(mode: MachineMode = 'installed') {
    this.file(
      '/etc/passwd',
      'root:x:0:0:root:/root:/bin/bash\ndaemon:x:1:1:daemon:/usr/sbin:/usr/sbin/nologin\n',
    )
    this.file('/etc/group', 'root:x:0:\ndaemon:x:1:\nsudo:x:27:\nshadow:x:42:\n')
    this.file('/etc/shadow', 'root:*:19000:0:99999:7:::\ndaemon:*:19000:0:99999:7:::\n')
    this.file('/etc/gshadow', 'root:*::\ndaemon:*::\nsudo:*::\nshadow:*::\n')
    for (const shell of ['sh', 'bash']) this.file(`/bin/${shell}`, '')
    this.file('/etc/machine-id', '0123456789abcdef0123456789abcdef\n')
    this.file('/usr/lib/os-release', 'ID=muster\nID_LIKE=debian\nVERSION_ID="12"\nIMAGE_VERSION=1.0.0\n')
    this.file('/proc/cmdline', 'quiet\n')
    if (mode !== 'none') this.file('/run/muster/boot.json', JSON.stringify({ mode, imageId: 'a'.repeat(64) }))
    if (mode === 'installed') {
      mkdirSync(join(this.root, 'config'))
      mkdirSync(join(this.root, 'persist'))
    }
  }

  readonly say = (line: string): void => void this.said.push(line)

  readonly run = async (argv: readonly string[], options?: ProgramOptions): Promise<ProgramResult> => {
    // A command of the configuration is noted as it stands there.
    const command = options?.environment?.[commandVariable]
    this.searchPath = options?.environment?.['PATH'] ?? ''
    if (command?.includes('command eval ') === true) return this.#runShared(command)
    const words = command === undefined ? [...argv] : ['/bin/sh', '-c', command]
    this.ran.push(words)
    const line = words.join(' ')
    const known = [...this.programs].find(([start]) => line.startsWith(start))?.[1](argv) ?? {}
    return { exitCode: 0, stdout: '', stderr: '', ...known }
  }

  /** Commands that share one shell: each is noted, and answers, as if it had its own. */
  #runShared(script: string): ProgramResult {
    const texts = [...script.matchAll(/^command eval '((?:[^']|'\\'')*)'$/gm)].map(([, text = '']) =>
      text.replaceAll(String.raw`'\''`, "'"),
    )
    const stderr = texts.map((text, index) => {
      const words = ['/bin/sh', '-c', text]
      this.ran.push(words)
      const known = [...this.programs].find(([start]) => words.join(' ').startsWith(start))?.[1](words) ?? {}
      return `\x1Emuster begin ${index}\n${known.stderr ?? ''}\x1Emuster end ${index} ${known.exitCode ?? 0}\n`
    })
    return { exitCode: 0, stdout: '', stderr: stderr.join('') }
  }

  readonly fetch = async (url: string): Promise<Uint8Array> => {
    const answer = this.web.get(url)
    if (answer === undefined) throw new Error('there is no network')
    return Buffer.from(answer)
  }

  file(path: string, text: string): void {
    mkdirSync(dirname(join(this.root, path)), { recursive: true })
    writeFileSync(join(this.root, path), text)
  }

  /** Puts an ethernet card into the machine. `place`: that of its device. */
  card(link: string, address: string, place: string): void {
    const path = `/sys/class/net/${link}`
    this.file(`${path}/address`, `${address}\n`)
    this.file(`${path}/type`, '1\n')
    const device = join(this.root, 'sys/devices', place)
    mkdirSync(device, { recursive: true })
    symlinkSync(device, join(this.root, path, 'device'))
  }

  read(path: string): string {
    return readFileSync(join(this.root, path), 'utf8')
  }

  mode(path: string): number {
    return statSync(join(this.root, path)).mode & 0o7777
  }

  /** A reboot: what the image has is new, what lies on the disk is there. */
  reboot(): void {
    for (const path of ['etc', 'run', 'home', 'root'])
      rmSync(join(this.root, path), { recursive: true, force: true })
    const fresh = new DirectoryMachine('installed')
    for (const path of [
      '/etc/passwd',
      '/etc/group',
      '/etc/shadow',
      '/etc/gshadow',
      '/etc/machine-id',
      '/run/muster/boot.json',
    ])
      this.file(path, fresh.read(path))
    fresh.remove()
  }

  remove(): void {
    rmSync(this.root, { recursive: true, force: true })
  }
}
