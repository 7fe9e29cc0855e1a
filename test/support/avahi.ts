import { spawn } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { connect } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'

export interface Avahi extends Disposable {
  /** Asks over the socket that nss-mdns uses. Empty if nothing answers. */
  resolve(name: string): Promise<string>
  log(): string
}

/** A real Avahi with a /run of its own. @param enter the command that enters its network namespace */
export async function startAvahi(enter: readonly string[], hostName = 'till'): Promise<Avahi> {
  const directory = mkdtempSync(join(tmpdir(), 'muster-avahi-'))
  const config = `[server]\nhost-name=${hostName}\nenable-dbus=no\nuse-ipv6=no\n[wide-area]\nenable-wide-area=no\n`
  writeFileSync(join(directory, 'config'), config)
  const script =
    'mount --no-mtab --bind "$0" /run; exec avahi-daemon --no-drop-root --no-chroot --no-rlimits -f /run/config'
  const child = spawn('setpriv', [
    '--pdeathsig',
    'KILL',
    ...enter,
    'unshare',
    '--mount',
    'sh',
    '-ec',
    script,
    directory,
  ])
  let log = ''
  child.stderr.on('data', (data) => (log += data))
  while (!log.includes('Server startup complete')) {
    if ((child.exitCode ?? child.signalCode) !== null) throw new Error(`Avahi has exited: ${log}`)
    await sleep(50)
  }
  return {
    log: () => log,
    resolve: async (name) => {
      const socket = connect(join(directory, 'avahi-daemon/socket'))
      socket.write(`RESOLVE-HOSTNAME-IPV4 ${name}\n`)
      return /^\+ .* (\S+)$/m.exec(await text(socket))?.[1] ?? ''
    },
    [Symbol.dispose]: () => {
      child.kill('SIGKILL')
      rmSync(directory, { recursive: true, force: true })
    },
  }
}
