// Proves with real sshds how an operator's computer reaches a machine of which it knows only another one: through that one,
// as the same user. And how that other machine itself reaches it.
import { execFileSync } from 'node:child_process'
import { chmodSync, copyFileSync, existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { canNetns, createNetLab, type NetHost, type NetLab } from '../../support/netns.ts'

const isAble = canNetns && existsSync('/usr/sbin/sshd')
const client = fileURLToPath(new URL('run-on-node.ts', import.meta.url))

let directory: string
let network: NetLab
beforeAll(async () => {
  if (!isAble) return
  directory = mkdtempSync(join(tmpdir(), 'muster-way-'))
  for (const name of ['login', 'other', 'host'])
    execFileSync('ssh-keygen', ['-q', '-t', 'ed25519', '-N', '', '-f', join(directory, name)])
  // The operator's computer, the machine that it knows, and one that only has an address of the overlay.
  network = await createNetLab('way', [
    { ipv4: '10.9.0.1/24' },
    { ipv4: '10.9.0.2/24' },
    { ipv4: '10.144.0.2/24' },
  ])
  network.host(1).ip('addr', 'add', '10.144.0.1/24', 'dev', 'eth0')
  await Promise.all([serve(network.host(1), 2222), serve(network.host(2), 22)])
})
afterAll(async () => {
  if (!isAble) return
  await network.close()
  rmSync(directory, { recursive: true, force: true })
})

/** Lets root in with the key `login`. */
async function serve(host: NetHost, port: number): Promise<void> {
  const settings = {
    Port: port,
    HostKey: join(directory, 'host'),
    AuthorizedKeysFile: join(directory, 'login.pub'),
    PidFile: 'none',
    StrictModes: 'no',
    UsePAM: 'no',
    PermitRootLogin: 'yes',
  }
  const options = Object.entries(settings).flatMap(([name, value]) => ['-o', `${name}=${value}`])
  const sshd = ['/usr/sbin/sshd', '-D', '-e', '-f', '/dev/null', ...options]
  const script = 'mount -t tmpfs none /run && mkdir /run/sshd && exec "$@" 2>&1'
  const server = host.spawn('sh', ['-c', script, 'sh', ...sshd])
  await server.until('sshd', (line) => String(line).includes('listening on 0.0.0.0'))
}

/** Runs a script from this host on the machine behind the other one. The user's own settings are those of a file. */
async function run(from: NetHost, config: string, ...words: readonly string[]): Promise<unknown> {
  const file = join(directory, 'config')
  writeFileSync(file, `${config}\nUserKnownHostsFile ${directory}/known_hosts\n`)
  writeFileSync(join(directory, 'ssh'), `#!/bin/sh\nexec /usr/bin/ssh -F ${file} "$@"\n`)
  chmodSync(join(directory, 'ssh'), 0o755)
  const environment = [`PATH=${directory}:${process.env['PATH']}`, 'SUDO_USER=root']
  const started = from.spawn('env', [...environment, process.execPath, client, ...words])
  return started.until('an answer', (line) => line, 30_000)
}

const script = `printf '%s|' "$@"; echo "$(id -u) $(wc -c) \${SSH_CONNECTION%% *}"; echo no >&2; exit 3`
const answer = (from: string): object => ({
  code: 3,
  stdout: `it's\n$HOME|%h|0 1500000 ${from}\n`,
  stderr: 'no\n',
})

describe.skipIf(!isAble)('a machine of the overlay (skipped without root, ip and sshd)', () => {
  it('is reached through the one that --host names, with its user, its key and whatever port it has', async () => {
    const config = `Host far\nHostName 10.9.0.2\nPort 2222\nUser root\nIdentityFile ${directory}/login\nStrictHostKeyChecking accept-new`
    expect(await run(network.host(0), config, 'far', '10.144.0.2', '', script)).toEqual(answer('10.144.0.1'))
    const plain = `IdentityFile ${directory}/login\nStrictHostKeyChecking accept-new`
    const way = ['root@10.9.0.2:2222', '10.144.0.2', '', script]
    expect(await run(network.host(0), plain, ...way)).toEqual(answer('10.144.0.1'))
  })

  it('is reached from a machine of the cluster with a key that is named, and says why it lets nobody in', async () => {
    const here = network.host(1)
    const key = join(directory, 'my "key" 100%')
    copyFileSync(join(directory, 'login'), key)
    expect(await run(here, '', 'here', '10.144.0.2', key, script)).toEqual(answer('10.144.0.1'))
    expect(await run(here, '', 'here', '10.144.0.2', join(directory, 'other'), script)).toEqual({
      error: expect.stringMatching(/^Cannot reach m2 over ssh: .*Permission denied/),
    })
  })
})
