// Proves that the API keeps answering while servers with muster 0.1.0 are upgraded through ssh: real agents of 0.1.0, their
// overlay, etcd and sshd. The hosts have no slots: a script stands for `muster upgrade` there, and the test restarts them.
import { execFileSync } from 'node:child_process'
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { expect, it } from 'vitest'
import type { Lab } from '../../src/lab/lab.ts'
import { manifestFiles } from '../../src/os/model/manifest.ts'
import { until, withLab } from '../support/site.ts'
import { timeFactor } from '../support/time-factor.ts'
import { eventually, isReady } from './support/kubernetes.ts'
import { Observer } from './support/observer.ts'
import { isSkipped } from './support/obstacle.ts'
import { releasedProgram } from './support/release.ts'

const isAble =
  !isSkipped && process.getuid?.() === 0 && existsSync('/usr/sbin/sshd') && releasedProgram() !== undefined
const note = isAble ? '' : ' (SKIPPED: needs root, sshd and the history of this checkout)'
const either = fileURLToPath(new URL('fixtures/either-release.ts', import.meta.url))
const upgrader = fileURLToPath(new URL('fixtures/older-upgrade.ts', import.meta.url))

const imageId = 'ab'.repeat(32)
const fileBytes = 128 * 2 ** 20
const imageBytes = fileBytes * manifestFiles.length

const etcd = `cd "$ROOT/var/lib/rancher/k3s/server/tls/etcd"
curl -sf --cacert server-ca.crt --cert client.crt --key client.key -d "$2" "https://127.0.0.1:2382/v3/maintenance/$1"`

/** Programs of the hosts. Before a restart, `muster` notes what etcd says of itself. */
const programs: Readonly<Record<string, string>> = {
  login: `exec sh -c "$(printf %s "$SSH_ORIGINAL_COMMAND" | sed "s#/persist\\|/run/\\|/var/lib/#$ROOT&#g")"`,
  muster: `case "$1 $4" in
"slots ")
  [ ! -e "$ROOT/staged" ] || slot='{"imageId":"${imageId}","next":true}'
  echo "{\\"slots\\":[$slot],\\"rejected\\":[]}";;
"upgrade ") touch "$ROOT/staged";;
*) ask-etcd status {} >"$ROOT/status" && mv "$ROOT/status" "$ROOT/restarts";;
esac`,
  'ask-etcd': etcd,
  kubectl: 'exit 0',
  mountpoint: 'exit 0',
  ssh: 'exec /usr/bin/ssh -F /dev/null -i "${0%/*}/key" -o "UserKnownHostsFile=${0%/*}/known" "$@"',
}

interface EtcdStatus {
  readonly header: { readonly member_id: string }
  readonly leader: string
}

it.skipIf(!isAble)(`the API answers while servers with muster 0.1.0 are upgraded${note}`, async () => {
  const program = [process.execPath, either]
  await withLab({ name: 'older-site', nodes: 3, startAgents: false, program }, async (lab) => {
    const bin = join(lab.state.directory, 'older')
    mkdirSync(bin)
    for (const [name, script] of Object.entries(programs))
      writeFileSync(join(bin, name), `#!/bin/sh\n${script}\n`, { mode: 0o755 })
    execFileSync('ssh-keygen', ['-q', '-t', 'ed25519', '-N', '', '-f', join(bin, 'key')])
    const old = lab.hosts.slice(1)
    for (const { root } of old) writeFileSync(join(root, 'old-release'), '0.1.0')
    await Promise.all(lab.hosts.map(({ name }) => lab.start(name)))
    const said = await until(
      lab,
      'all are ready',
      300,
      (now) => now.size === 3 && [...now.values()].every(isReady),
    )
    for (const { name, root } of old) await serveSsh(lab, name, root, bin)

    // The worst case: the first host that gets the image leads etcd.
    const askEtcd = async (index: number, path: string, body: object): Promise<string> => {
      const { name, root } = lab.hosts[index]!
      return (
        await lab.exec(name, ['env', `ROOT=${root}`, join(bin, 'ask-etcd'), path, JSON.stringify(body)])
      ).stdout
    }
    const targetID = (JSON.parse(await askEtcd(1, 'status', {})) as EtcdStatus).header.member_id
    for (const index of [0, 2]) await askEtcd(index, 'transfer-leadership', { targetID })
    expect(JSON.parse(await askEtcd(1, 'status', {}))).toMatchObject({ leader: targetID })

    const observer = new Observer(lab, said)
    try {
      const environment = [`PATH=${bin}:${process.env['PATH']}`, `MUSTER_SOCKET=${lab.socket('h1')}`]
      const command = ['env', ...environment, process.execPath, upgrader, imageId, `${fileBytes}`]
      let failure = ''
      const upgrade = lab.exec('h1', command, '', { timeoutMs: 900_000 * timeFactor })
      void upgrade.then(({ stderr }) => (failure = stderr))
      for (const { name, root } of old) {
        const mark = join(root, 'restarts')
        await eventually(
          lab,
          () => `${name} does not restart`,
          300,
          async () => (existsSync(mark) || failure !== '' ? true : undefined),
        )
        expect(failure).toBe('')
        const { header, leader } = JSON.parse(readFileSync(mark, 'utf8')) as EtcdStatus
        expect.soft(leader, `${name} leads etcd at its restart`).not.toBe(header.member_id)
        const { stdout } = await lab.exec(name, ['cat', '/proc/net/dev'])
        const overlayBytes = Number(/muster0:\s*(\d+)/.exec(stdout)?.[1])
        expect.soft(overlayBytes, `bytes that ${name} got over the overlay`).toBeLessThan(imageBytes / 2)
        await lab.cutPower(name)
        rmSync(join(root, 'old-release'))
        await lab.start(name)
      }
      const { code, stderr } = await upgrade
      expect(code, stderr).toBe(0)
      const { faults, silenceSeconds } = observer.findings()
      const figure = `the API was silent for at most ${silenceSeconds.toFixed(0)} s`
      process.stdout.write(`two servers got ${imageBytes / 2 ** 20} MiB each, and ${figure}\n`)
      expect(faults).toEqual([])
    } finally {
      observer.stop()
    }
  })
})

/** Lets root log in to a host. The paths of a machine lead below the host's root there. */
async function serveSsh(lab: Lab, host: string, root: string, bin: string): Promise<void> {
  mkdirSync(join(root, 'persist'))
  const settings = [
    `HostKey=${bin}/key`,
    `AuthorizedKeysFile=${bin}/key.pub`,
    `ForceCommand=ROOT=${root} PATH=${bin}:/usr/bin:/bin ${bin}/login`,
    'PidFile=none',
    'StrictModes=no',
    'UsePAM=no',
    'PermitRootLogin=yes',
  ]
  const script = 'mount -t tmpfs none /run && mkdir /run/sshd && exec /usr/sbin/sshd -f /dev/null "$@"'
  const options = settings.flatMap((setting) => ['-o', setting])
  const { code, stderr } = await lab.exec(host, ['unshare', '--mount', 'sh', '-c', script, 'sh', ...options])
  expect(code, stderr).toBe(0)
}
