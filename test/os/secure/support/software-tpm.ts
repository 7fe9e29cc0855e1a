import { type ChildProcess, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { connect } from 'node:net'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'

/** A real swtpm on a Unix socket, and a `tpm2` that talks to it. */
export class SoftwareTpm {
  /** Put it first in the PATH. */
  readonly bin: string
  readonly #directory: string
  #process: ChildProcess | undefined

  constructor(directory: string) {
    this.#directory = directory
    this.bin = join(directory, 'bin')
    mkdirSync(this.bin, { recursive: true })
    const real = spawnSync('sh', ['-c', 'command -v tpm2'], { encoding: 'utf8' }).stdout.trim()
    // On a machine, the kernel unloads a program's objects when it ends.
    const wrapper = `#!/bin/sh
export TPM2TOOLS_TCTI=swtpm:path=${this.#at('socket')}
${real} "$@"; code=$?
case $1 in send | policy*) ;; *) ${real} flushcontext -t ;; esac
exit $code
`
    writeFileSync(join(this.bin, 'tpm2'), wrapper, { mode: 0o755 })
  }

  /** Cuts its power and starts it again: all PCRs are zero. */
  async restart(): Promise<void> {
    await this.stop()
    const socket = this.#at('socket')
    this.#process = spawn('swtpm', [
      ...[
        'socket',
        '--tpm2',
        '--tpmstate',
        `dir=${this.#directory}`,
        '--flags',
        'not-need-init,startup-clear',
      ],
      ...['--server', `type=unixio,path=${socket}`, '--ctrl', `type=unixio,path=${socket}.ctrl`],
      ...['--log', `file=${this.#at('log')},level=20`],
    ])
    while (!existsSync(socket) || (await this.read(0).catch(() => '')) === '') {
      if (this.#process.exitCode !== null) throw new Error('swtpm has exited')
      await sleep(10)
    }
  }

  async stop(): Promise<void> {
    if (this.#process?.exitCode === null && this.#process.kill('SIGKILL')) await once(this.#process, 'exit')
    this.#process = undefined
  }

  async extend(pcr: number, digest: Uint8Array): Promise<void> {
    const password = '00000009400000090000000000'
    const handle = pcr.toString(16).padStart(8, '0')
    await this.#send('8002', `00000182${handle}${password}00000001000b${Buffer.from(digest).toString('hex')}`)
  }

  async read(pcr: number): Promise<string> {
    const selection = Buffer.alloc(3)
    selection.writeUIntLE(2 ** pcr, 0, 3)
    return (await this.#send('8001', `0000017e00000001000b03${selection.toString('hex')}`)).slice(-64)
  }

  /** All commands and responses so far, in hex: what a probe on the bus would record. */
  get traffic(): string {
    const lines = readFileSync(this.#at('log'), 'latin1').match(/^ *([0-9A-F]{2} ?)+$/gm) ?? []
    return lines.join('').replaceAll(' ', '').toLowerCase()
  }

  async #send(tag: string, body: string): Promise<string> {
    const socket = connect(this.#at('socket'))
    try {
      socket.write(Buffer.from(tag + (6 + body.length / 2).toString(16).padStart(8, '0') + body, 'hex'))
      const [response] = (await once(socket, 'data')) as [Buffer]
      if (response.readUInt32BE(6) !== 0) throw new Error(`the TPM answers ${response.toString('hex')}`)
      return response.toString('hex')
    } finally {
      socket.destroy()
    }
  }

  #at(name: string): string {
    return join(this.#directory, name)
  }
}
