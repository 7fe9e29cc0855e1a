// Runs on a machine, in the agent's sandbox: backs up and restores the volume of what looks like a pod.
import assert from 'node:assert/strict'
import { readFileSync, statSync } from 'node:fs'
import { basename, join } from 'node:path'
import { runProgram } from '../../../src/adapters/exec.ts'
import { volumeUsers } from '../../../src/adapters/volumes/pods.ts'
import { Restic } from '../../../src/adapters/volumes/restic.ts'

const top = '/var/lib/rancher/probe'
const directory = `${top}/pvc-${'0'.repeat(36)}_shop_db`
const pod = `mkdir -p ${directory}; cd ${directory}; chown 70:70 .; chmod 2770 .; mount --bind . /mnt; systemd-notify --ready
  while echo row >>rows; do sleep 1; done`
const slice = `kubepods-pod${'1'.repeat(36)}.slice`
const settings = ['PrivateMounts=yes', 'Type=notify', 'NotifyAccess=all'].map((one) => `--property=${one}`)
await runProgram(['systemd-run', `--slice=${slice}`, ...settings, 'sh', '-ec', pod])

const { signal } = new AbortController()
const restic = new Restic({ run: runProgram, scratch: '/run/muster/probe', hasSystemd: true })
const repository = { path: `${top}/repository`, password: 'secret' }
await restic.create(repository, signal)
const users = await volumeUsers('/')
assert.deepEqual(
  users.map(({ cgroup }) => basename(cgroup)),
  [slice],
)

async function backUp(seconds: number): ReturnType<Restic['snapshot']> {
  const job = { repository, directory, parent: undefined, mustRest: true }
  const result = await restic.snapshot([job], { signal, pause: { users, seconds } })
  assert.match(readFileSync(join(users[0]!.cgroup, 'cgroup.events'), 'utf8'), /frozen 0/)
  return result
}

const taken = await backUp(300)
assert.ok(typeof taken === 'object')
await restic.restore(repository, { snapshot: taken[0]!.id, target: `${top}/copy` }, signal)
const copy = join(top, 'copy', basename(directory))
assert.match(readFileSync(join(copy, 'rows'), 'utf8'), /^row\n/)
assert.deepEqual([statSync(copy).mode & 0o7777, statSync(copy).gid], [0o2770, 70])

await runProgram(['truncate', '--size=1T', join(directory, 'huge')])
assert.equal(await backUp(2), 'too-slow')
await runProgram(['systemctl', 'stop', slice])
await restic.remove(top)
console.log('restored')
