// Proves how machines of muster 0.1.0 get an image: through ssh, by turns, and only while the others are well. In place of
// `ssh` stands a program that runs the scripts here, for machines that are directories; they know the commands of 0.1.0.
// test/vm/older-site.vm.ts goes the same way with a real sshd.
import {
  chmodSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { delimiter, join } from 'node:path'
import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import type { LegacyUpgrade } from '../../../src/client/legacy/upgrade.ts'
import { upgradeLegacySite } from '../../../src/client/legacy/upgrade.ts'
import { encodeManifest, type ImageManifest, manifestFiles } from '../../../src/os/model/manifest.ts'
import { FakeAgent } from '../../cli/fake-agent.ts'
import { timeFactor } from '../../support/time-factor.ts'
import { unsignedSession } from './session.ts'

const imageId = 'ab'.repeat(32)
const names = ['m1', 'm2', 'm3', 'w4'] as const
type Name = (typeof names)[number]

let agent: FakeAgent
let home: string
beforeEach(async () => {
  agent = new FakeAgent()
  await agent.listen()
  home = mkdtempSync(join(tmpdir(), 'muster-older-'))
  mkdirSync(join(home, 'bin'))
  program('ssh', ssh)
  program('muster', muster)
  program('kubectl', 'echo "$NAME: kubectl $1 $2" >>"$HOME_OF_ALL/log"; [ "$1" != get ] || echo ""')
  program('curl', curl)
  program('mountpoint', 'exit 0')
  program('id', 'echo 0')
  vi.stubEnv('PATH', [join(home, 'bin'), process.env['PATH']].join(delimiter))
  vi.stubEnv('HOME_OF_ALL', home)
  for (const name of names) mkdirSync(join(home, name, 'persist'), { recursive: true })
  agent.answer({ '/v1/status': status, '/v1/members': members })
})
afterEach(async () => {
  vi.unstubAllEnvs()
  await agent.close()
  rmSync(home, { recursive: true, force: true })
})

function program(name: string, script: string): void {
  writeFileSync(join(home, 'bin', name), `#!/bin/sh\n${script}\n`)
  chmodSync(join(home, 'bin', name), 0o755)
}

/** The machine is the one whose address is asked for; its disks and its /run are below its own directory. */
const ssh = `echo "$@" | head -n1 >>"$HOME_OF_ALL/ssh"
for last; do case $last in *@10.144.0.*|*@192.0.2.*) at=$last; NAME=$(sed -n "\${last##*.}p" "$HOME_OF_ALL/names");; esac; done
export NAME; own=$HOME_OF_ALL/$NAME
case $at in *@192*) [ ! -e "$own/no-lan" ] || { echo "Host key verification failed." >&2; exit 255; };; esac
case $last in *'dd of='*) echo "$at $(echo "$@" | grep -o 'StrictHostKeyChecking=[a-z-]*')" >"$own/copied";; esac
[ ! -e "$own/closed" ] || { echo "Permission denied (publickey)." >&2; exit 255; }
# On a busy computer, ssh ends long after it has said why.
[ ! -e "$own/down" ] || { cat "$own/down" >&2; rm "$own/down"; sleep 0.5; exit 255; }
exec sh -c "$(printf %s "$last" | sed "s#/persist#$own/persist#g; s#/run/#$own/run/#g; s#/var/lib/rancher[a-z3/]*#$own#")"`

/** What muster 0.1.0 does with an image: \`staged\` and \`runs\` are files of the machine. */
const muster = `own=$HOME_OF_ALL/$NAME
echo "$NAME: muster $*" | sed "s#$own##" >>"$HOME_OF_ALL/log"
case "$1 $4" in
"slots ")
  flag() { [ -e "$own/$1" ] && echo true || echo false; }
  slot="{\\"slot\\":\\"b\\",\\"imageId\\":\\"${imageId}\\",\\"running\\":$(flag runs),\\"good\\":$(flag runs),\\"next\\":$(flag staged)}"
  [ -e "$own/staged" ] || [ -e "$own/runs" ] || slot=
  rejected=; [ ! -e "$own/rejected" ] || rejected="{\\"imageId\\":\\"${imageId}\\",\\"reason\\":\\"k3s was ready before and is not yet\\"}"
  echo "{\\"slots\\":[$slot],\\"rejected\\":[$rejected]}";;
"upgrade ")
  tar -tf "\${3#file:}" >"$own/got" || exit 1
  touch "$own/staged";;
"upgrade --reboot")
  [ ! -e "$own/needed" ] || { rm "$own/needed"; echo "muster: m3 is missing." >&2; echo "        Wait. (ERR_SERVER_NEEDED)" >&2; exit 1; }
  [ -s "\${3#dir:}/manifest.sig" ] || exit 1
  rm "$own/staged"; touch "$own/$(cat "$own/fate" 2>/dev/null || echo runs)"
  [ ! -e "$own/late" ] || mv "$own/late" "$own/down";;
esac`

/** etcd's gateway: the member of mN has the id N, and the file `leader` says who leads. */
const curl = `for url; do [ "$before" != --data ] || data=$url; before=$url; done
case $url in
*/status) echo "{\\"header\\":{\\"member_id\\":\\"\${NAME#m}\\"},\\"leader\\":\\"$(cat "$HOME_OF_ALL/leader" 2>/dev/null)\\"}";;
*/list) echo '${JSON.stringify({ members: [3, 2, 1].map((n) => ({ ID: `${n}`, peerURLs: [`https://10.144.0.${n}:2380`] })) })}';;
*) echo "$NAME: \${url##*/} $data" >>"$HOME_OF_ALL/log"; echo {};;
esac`

const has = (name: Name, mark: string): boolean => existsSync(join(home, name, mark))
const mark = (name: Name, what: string, text = ''): void => writeFileSync(join(home, name, what), text)

/** Machines that run the new image announce the level of its muster. The first one was upgraded by hand. */
const levelOf = (name: Name): number =>
  (name === 'm1' ? !has(name, 'trial') : has(name, 'runs') && !has(name, 'down')) ? 2 : 1

function status(): object {
  const level = names.every((name) => levelOf(name) === 2) ? 2 : 1
  return { plan: { phase: 'active', level } }
}

function members(): object {
  const items = names.map((name, index) => ({
    nodeId: `id-${name}`,
    name,
    self: name === 'm1',
    role: name.startsWith('w') ? 'worker' : 'control-plane',
    address4: `10.144.0.${index + 1}`,
    endpoints: [`/ip4/192.0.2.${index + 1}/tcp/4001`, '/ip4/$(reboot)/tcp/4001'],
    liveness: has(name, 'off') ? 'dead' : 'alive',
    phase: has(name, 'unwell') ? 'k3s-starting' : 'k3s-ready',
    level: levelOf(name),
  }))
  return { items: items.toReversed() }
}

/** An image with small files. */
function image(): LegacyUpgrade['image'] {
  const manifest: ImageManifest = {
    format: 1,
    version: '1.0.0',
    epoch: 0,
    architecture: 'x86_64',
    imageId,
    blocks: 1,
    salt: '00'.repeat(32),
    files: Object.fromEntries(
      manifestFiles.map((file) => [file, { bytes: 8192, sha256: '11'.repeat(32) }]),
    ) as ImageManifest['files'],
  }
  return {
    source: {
      name: 'dir:image',
      read: async (file) => (file === 'manifest.json' ? encodeManifest(manifest) : Buffer.alloc(64, 7)),
      async *open() {
        yield Buffer.alloc(8192)
      },
      close: async () => undefined,
    },
  }
}

interface Ran {
  readonly code: number | string
  readonly said: string
  /** What the machines were told, in order. */
  readonly log: readonly string[]
}

async function upgrade(
  change: Partial<LegacyUpgrade['change']> = {},
  abort = AbortSignal.timeout(120_000 * timeFactor),
  onLine = (_line: string): void => undefined,
): Promise<Ran> {
  let said = ''
  const session = unsignedSession(
    agent.socket,
    (line) => {
      said += line
      onLine(line)
    },
    abort,
  )
  writeFileSync(join(home, 'names'), names.join('\n'))
  const pace = { workers: 1, isShare: false, window: null, check: '' }
  const code = await upgradeLegacySite(
    session,
    { image: image(), change: { pace, without: [], ...change }, sshUser: 'admin' },
    { clusterPollMs: 20, nodePollMs: 30, shutdownMs: 300, settleMs: 300, offlineMs: 30_000 },
  ).then(
    () => 0,
    (error: Error & { readonly code?: string }) =>
      error === abort.reason ? 'aborted' : `${error.code}: ${error.message}`,
  )
  const log = existsSync(join(home, 'log')) ? readFileSync(join(home, 'log'), 'utf8').trim().split('\n') : []
  return { code, said, log: log.filter((line) => !/slots|kubectl (get|annotate)/.test(line)) }
}

const steps = (name: Name, server: Name = name): readonly string[] => [
  `${name}: muster upgrade --source file:/persist/muster-upgrade.tar`,
  `${server}: kubectl drain ${name}`,
  `${name}: muster upgrade --source dir:/run/muster-upgrade --reboot`,
]

it('upgrades one machine after another, servers first, and leaves nothing there', async () => {
  const { code, said, log } = await upgrade()
  expect([code, log]).toEqual([0, [...steps('m2'), ...steps('m3'), ...steps('w4', 'm1')]])
  expect(said).toContain('Uploading image 1.0.0 to m2.\n')
  expect(readdirSync(join(home, 'm2/persist'))).toEqual([])
  expect(readFileSync(join(home, 'm2/got'), 'utf8').split('\n')).toContain('root.img')
  expect(readFileSync(join(home, 'ssh'), 'utf8')).toMatch(
    /^.*HostKeyAlias=muster-id-\S+ admin@10\.144\.0\.\d .*$/m,
  )
})

it('moves the lead of etcd to an upgraded server before the copy, and again before the restart', async () => {
  writeFileSync(join(home, 'leader'), '2')
  const [copy, drain, restart] = steps('m2')
  const move = 'm2: transfer-leadership {"targetID":"1"}'
  expect((await upgrade()).log).toEqual([
    move,
    copy,
    drain,
    move,
    restart,
    ...steps('m3'),
    ...steps('w4', 'm1'),
  ])
})

it('copies over the LAN to a known host key, and otherwise slowly over the overlay', async () => {
  mark('m3', 'no-lan')
  const { code, said } = await upgrade()
  expect(code).toBe(0)
  expect(['m2', 'm3'].map((name) => readFileSync(join(home, name, 'copied'), 'utf8'))).toEqual([
    'admin@192.0.2.2 StrictHostKeyChecking=yes\n',
    'admin@10.144.0.3 StrictHostKeyChecking=accept-new\n',
  ])
  expect(said.match(/^.*limited to 2 MiB\/s.$/gm)).toEqual([expect.stringContaining('m3')])
})

it('leaves a pod without a controller where it is, and drains the others', async () => {
  const pods = '[ "$1 $2" != "get pods" ] || printf "shop/web-1/true default/debug/ "'
  program('kubectl', `echo "$NAME: kubectl $*" >>"$HOME_OF_ALL/log"; ${pods}`)
  for (const name of ['m3', 'w4'] as const) mark(name, 'runs')
  const { log } = await upgrade()
  expect(log.filter((line) => line.startsWith('m2: kubectl'))).toEqual([
    'm2: kubectl label --overwrite --namespace default pod debug muster/stays=restart',
    'm2: kubectl drain m2 --ignore-daemonsets --delete-emptydir-data --pod-selector !muster/stays --timeout=300s',
    'm2: kubectl label --overwrite --namespace default pod debug muster/stays-',
  ])
})

it('goes on where it was: what is done or staged is not done again', async () => {
  mark('m2', 'runs')
  mark('m3', 'staged')
  const { code, log } = await upgrade()
  expect([code, log]).toEqual([0, [...steps('m3').slice(1), ...steps('w4', 'm1')]])
})

it.each(['ssh: connect to host m2 port 22: Connection timed out\n', ''])(
  'waits for a machine that restarts before the others miss it, where ssh says %j',
  async (words) => {
    mark('m2', 'late', words)
    const { code, said } = await upgrade()
    expect(code).toBe(0)
    expect(said).toContain('m2 is rebooting.\n')
  },
)

it('begins only when the machine that was upgraded by hand is well', async () => {
  mark('m1', 'trial')
  setTimeout(() => rmSync(join(home, 'm1/trial')), 1_000)
  const { code, said } = await upgrade()
  expect(code).toBe(0)
  expect(said).toMatch(/^m1 was upgraded manually. Waiting for its health check.\nUploading .* m2/)
})

it('waits while another server is not ready, and when the machine itself says that it is needed', async () => {
  mark('m3', 'unwell')
  mark('m2', 'needed')
  const { code, said } = await upgrade({}, undefined, (line) => {
    if (line.includes('m3 is not ready')) rmSync(join(home, 'm3/unwell'), { force: true })
  })
  expect(code).toBe(0)
  expect(said).toContain('m2 is next to reboot, but must wait: m3 is not ready, and etcd would lose quorum.')
  expect(said).toContain('m2 is next to reboot, but must wait: m3 is missing.')
})

it('halts at the first machine that goes back, and lets its pods come again', async () => {
  mark('m2', 'fate', 'rejected')
  const { code, log } = await upgrade()
  expect(code).toBe(
    'ERR_OLDER_HALTED: The upgrade was halted because it failed on m2: k3s was ready before and is not yet.',
  )
  expect(log.filter((line) => /^(m3|w4)/.test(line))).toEqual([])
})

it('upgrades those that are on, and names those that are off', async () => {
  mark('w4', 'off')
  expect((await upgrade()).code).toMatch(
    /^ERR_OLDER_OFF: The other nodes have the image, but w4 did not get it/,
  )
  expect([has('m2', 'runs'), has('m3', 'runs')]).toEqual([true, true])
})

it('says why a machine lets nobody in, and changes nothing', async () => {
  mark('m2', 'closed')
  const { code, log } = await upgrade()
  expect([code, log]).toEqual([
    'ERR_OLDER_SSH: m2 runs muster 0.1.0 and must be upgraded over ssh, but cannot be reached: Permission denied (publickey).',
    [],
  ])
})

it("runs the operator's check on a server before each restart", async () => {
  const check = `echo "$NAME: check" >>"$HOME_OF_ALL/log"; [ -e "$HOME_OF_ALL/fine" ] || { touch "$HOME_OF_ALL/fine"; echo "no order came in" >&2; exit 255; }`
  const pace = { workers: 1, isShare: false, window: null, check }
  const { code, said, log } = await upgrade({ pace, without: ['id-w4'] })
  expect(code).toContain('ERR_OLDER_OFF')
  expect(said).toContain('must wait: the check on m1 fails: no order came in.')
  expect(log.filter((line) => line.endsWith(': check')).length).toBeGreaterThanOrEqual(3)
})

it('ends with ^C, and gives the drained node back', async () => {
  mark('m2', 'needed')
  const ending = new AbortController()
  program('kubectl', 'echo "$NAME: kubectl $1 $2" >>"$HOME_OF_ALL/log"; [ "$1" != get ] || echo restart')
  const running = upgrade({}, ending.signal)
  await vi.waitFor(() => expect(readFileSync(join(home, 'log'), 'utf8')).toContain('--reboot'), 20_000)
  ending.abort()
  const { code, log } = await running
  expect(code).toBe('aborted')
  expect(log.at(-1)).toBe('m2: kubectl uncordon m2')
})
