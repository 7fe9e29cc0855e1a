import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import {
  chmodSync,
  existsSync,
  globSync,
  mkdirSync,
  mkdtempDisposableSync,
  readFileSync,
  realpathSync,
  rmSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { promisify } from 'node:util'
import type { VolumeList } from '../../../src/api/site-resources.ts'
import type { VolumeBackup, VolumeBackupList } from '../../../src/api/volume-resources.ts'
import { MusterClient } from '../../../src/client/client.ts'
import { parseOperatorKey, unwrapFileKey } from '../../../src/components/backup-reading.ts'
import { defaultStorage, storeDirectory } from '../../../src/core/model/volumes.ts'
import type { Lab } from '../../../src/lab/lab.ts'
import { operatorKeyOf } from '../../../src/lab/operator.ts'
import { isAlive } from '../../../src/lab/processes.ts'
import { hostOf } from '../../../src/lab/state.ts'
import { timeFactor } from '../../support/time-factor.ts'
import { provideRestic } from '../../support/tools.ts'
import { eventually, listOf } from '../support/kubernetes.ts'

// A database in a pod, which commits numbered rows without a break, and logs each outside its volume with its time. At
// each start, it runs its own check and logs how many rows it has. The pod borrows this machine's programs.

export const claim = 'default/till'
const postgres = `PATH=${globSync('/usr/lib/postgresql/*/bin')[0]}:$PATH; export PGHOST=$(mktemp -d) PGDATA=$PWD/pg PGDATABASE=postgres`

/** Shell: `open` starts it in the current directory and defines `sql`, and `check` prints nothing but `ok`. */
const engines = {
  sqlite: {
    open: 'sql() { sqlite3 -bail db "$@"; }',
    check: "sql 'pragma integrity_check'",
    close: 'true',
    filler: 'hex(randomblob(200))',
    now: 'unixepoch()',
  },
  postgres: {
    open: `${postgres}; [ -d pg ] || initdb -N --no-locale >&2; rm -f pg/postmaster.pid
      pg_ctl -t 300 -o "-k $PGHOST -h ''" -l $PGHOST/log start >&2; sql() { psql -qAt -v ON_ERROR_STOP=1 \${1:+-c "$1"}; }`,
    check: 'pg_amcheck --install-missing --heapallindexed && echo ok',
    close: 'pg_ctl -m immediate stop >&2',
    filler: 'repeat(md5(random()::text), 12)',
    now: 'floor(extract(epoch from now()))',
  },
} as const

const engine = engines[process.env['MUSTER_TEST_DATABASE'] === 'postgres' ? 'postgres' : 'sqlite']
const count = `sql 'select count(*) from sales having count(*) = coalesce(max(id), 0)'`
const nobody = 65_534

const writer = `set -e; cd /data; ${engine.open}
sql 'create table if not exists sales (id integer primary key, note text unique)'
echo "start|$(${engine.check})|$(${count})|$NODE" >>/log/rows
id=$(${count})
while id=$((id + 1)); do
  echo "begin; insert into sales values ($id, ${engine.filler}); update sales set note = ${engine.filler} where id = $((id * 7919 % (id / 2 + 1))); commit;"
  echo "select $id, ${engine.now};"
  usleep 20000
done | sql >>/log/rows`

/** Hosts inherit this process's PATH. */
export async function useRestic(): Promise<void> {
  process.env['PATH'] = `${dirname(await provideRestic())}:${process.env['PATH']}`
}

export function hostsOn(lab: Lab): readonly string[] {
  return lab.hosts.filter(({ init }) => isAlive(init)).map(({ name }) => name)
}

/** Only these have a kubeconfig. */
function serversOn(lab: Lab): readonly string[] {
  return hostsOn(lab).filter((host) =>
    existsSync(join(hostOf(lab.state, host).root, 'var/lib/rancher/k3s/server/db')),
  )
}

export async function succeed(
  lab: Lab,
  command: readonly string[],
  input = '',
  host: string = serversOn(lab)[0] ?? hostsOn(lab)[0]!,
): Promise<string> {
  const { code, stdout, stderr } = await lab.exec(host, command, input, { timeoutMs: 600_000 * timeFactor })
  assert.equal(code, 0, `${command.join(' ')} on ${host}: ${stdout}${stderr}`)
  return stdout || stderr
}

export function signed(lab: Lab, ...words: readonly string[]): Promise<string> {
  return succeed(lab, ['muster', ...words, '--yes', '--operator-key', operatorKeyOf(lab.state)])
}

function clientOf(lab: Lab): MusterClient {
  return new MusterClient({
    socket: join(hostOf(lab.state, hostsOn(lab)[0]!).root, 'run/muster/agent.sock'),
    key: operatorKeyOf(lab.state),
  })
}

export function logOf(lab: Lab): string {
  return join(lab.state.directory, 'till/rows')
}

/** One for each start of the pod. */
function runsOf(lab: Lab) {
  return readFileSync(logOf(lab), 'utf8')
    .replace(/[^\n]*$/, '')
    .split('start|')
    .slice(1)
    .map((text) => {
      const [[check, found, node = ''] = [], ...rows] = text
        .trim()
        .split('\n')
        .map((line) => line.split('|'))
      const rowsBefore = (second: number): number =>
        Number(rows.findLast(([, at]) => Number(at) < second)?.[0] ?? found)
      return {
        check,
        found: Number(found),
        node,
        commits: rows.length,
        from: Number(rows[0]?.[1]),
        until: Number(rows.at(-1)?.[1]),
        rowsBefore,
      }
    })
}

export function lastOutageSeconds(lab: Lab): number {
  const [before, after] = runsOf(lab).slice(-2)
  return after!.from - before!.until
}

export function databaseHost(lab: Lab): string {
  return runsOf(lab).at(-1)!.node
}

/**
 * Does something, and waits until the database has started again, intact, with every row up to the time that it prints.
 * @param run the start of the pod that this time belongs to, counted from 0. Default: the last
 */
export async function keepsRows(lab: Lab, action: () => Promise<string>, run?: number): Promise<void> {
  const before = runsOf(lab).length
  const stated = /as of (\S+Z)/.exec(await action())?.[1]
  const runs = await eventually(
    lab,
    () => 'the database does not start',
    240,
    async () => {
      const all = runsOf(lab)
      return all.length > before && all.at(-1)!.commits > 20 ? all : undefined
    },
  )
  const wanted = runs[run ?? before - 1]?.rowsBefore(stated ? Date.parse(stated) / 1_000 : Infinity) ?? 0
  for (const { check, found } of runs.slice(before)) {
    assert.equal(check, 'ok')
    assert.ok(found >= wanted, `it has ${found} of ${wanted} rows`)
  }
}

export async function startDatabase(lab: Lab): Promise<void> {
  mkdirSync(dirname(logOf(lab)), { recursive: true })
  chmodSync(dirname(logOf(lab)), 0o755)
  writeFileSync(logOf(lab), '')
  chmodSync(logOf(lab), 0o666)
  const image = await eventually(
    lab,
    () => 'no node has busybox',
    120,
    async () =>
      (await listOf(lab, '/api/v1/nodes'))
        .flatMap(({ status }) => status?.images ?? [])
        .flatMap(({ names }) => names)
        .find((name) => /busybox[^@]*$/.test(name)),
  )
  const borrowed = Object.entries({
    '/log': dirname(logOf(lab)),
    '/usr': '/usr',
    '/lib': '/lib',
    '/lib64': '/lib64',
    '/etc/passwd': '/etc/passwd',
  })
  const container = {
    name: 'till',
    image,
    command: ['/bin/sh', '-c', writer.replaceAll('$(', '$$$$(')],
    env: [
      { name: 'NODE', valueFrom: { fieldRef: { fieldPath: 'spec.nodeName' } } },
      { name: 'PATH', value: '/bin:/usr/bin' },
    ],
    volumeMounts: [
      { name: 'data', mountPath: '/data' },
      { name: 'tmp', mountPath: '/tmp' },
      ...borrowed.map(([mountPath], at) => ({ name: `host${at}`, mountPath, readOnly: at > 0 })),
    ],
  }
  const spec = {
    terminationGracePeriodSeconds: 1,
    securityContext: { runAsUser: nobody },
    containers: [container],
    volumes: [
      { name: 'data', persistentVolumeClaim: { claimName: 'till' } },
      { name: 'tmp', emptyDir: {} },
      ...borrowed.map(([, path], at) => ({ name: `host${at}`, hostPath: { path: realpathSync(path) } })),
    ],
  }
  const annotations = {
    'muster/backup-pre': 'touch /data/hooked; while [ -e /log/gate ]; do sleep 1; done',
    'muster/backup-post': 'rm /data/hooked',
    'muster/backup-pause': '60s',
  }
  const labels = { app: 'till' }
  const items = [
    {
      apiVersion: 'v1',
      kind: 'PersistentVolumeClaim',
      metadata: { name: 'till', annotations },
      spec: {
        storageClassName: 'local-path',
        accessModes: ['ReadWriteOnce'],
        resources: { requests: { storage: '1Gi' } },
      },
    },
    {
      apiVersion: 'apps/v1',
      kind: 'StatefulSet',
      metadata: { name: 'till' },
      spec: { selector: { matchLabels: labels }, template: { metadata: { labels }, spec } },
    },
  ]
  await keepsRows(lab, () =>
    succeed(
      lab,
      ['kubectl', 'apply', '--validate=false', '-f', '-'],
      JSON.stringify({ apiVersion: 'v1', kind: 'List', items }),
    ),
  )
  // Its claim could be deleted from the first row on.
  assert.match(
    await succeed(lab, ['kubectl', 'get', 'pv', '-o', 'yaml']),
    /provisioned-by: muster\/local-path/,
  )
  await eventually(
    lab,
    () => 'the volume is not listed',
    60,
    async () => (await clientOf(lab).volumes()).items.find((one) => one.claim === claim),
  )
}

export async function deleteDatabase(lab: Lab): Promise<void> {
  await succeed(lab, ['kubectl', 'delete', 'statefulset/till', 'pvc/till'])
  rmSync(logOf(lab))
  const left = (): string[] =>
    lab.hosts.flatMap(({ root }) => globSync(`${root}/var/lib/rancher/k3s/storage/*_till*`))
  await eventually(
    lab,
    () => `the provisioner leaves ${left()}`,
    120,
    async () => left().length === 0 || undefined,
  )
}

async function checkFiles(lab: Lab, cwd: string, { takenAt }: VolumeBackup): Promise<void> {
  const script = `set -e; test -e hooked; ${engine.open}; trap '${engine.close}' EXIT; ${engine.check}; ${count}`
  const { stdout } = await promisify(execFile)('sh', ['-c', script], {
    cwd,
    uid: nobody,
    env: { PATH: '/usr/bin:/bin' },
  })
  const [check, found] = stdout.split('\n')
  assert.equal(check, 'ok')
  assert.ok(Number(found) >= runsOf(lab).at(-1)!.rowsBefore(takenAt), `a backup has only ${found} rows`)
}

export async function backUp(lab: Lab): Promise<VolumeBackup> {
  return (
    JSON.parse(await succeed(lab, ['muster', 'volume', 'backup', claim, '-o', 'json'])) as VolumeBackupList
  ).items[0]!
}

/** Each backup is on every node, and passes the database's check, restored from each node in turn. */
export async function checkBackups(lab: Lab, times = 20): Promise<void> {
  await useRestic()
  using work = mkdtempDisposableSync(join(tmpdir(), 'muster-till-'))
  chmodSync(work.path, 0o755)
  const { seed } = parseOperatorKey(readFileSync(operatorKeyOf(lab.state), 'utf8'))
  for (let round = 0; round < times; round++) {
    const [backup] = await clientOf(lab).backUpVolumes({ claims: [claim] })
    const { repository, snapshot, directory } = backup!
    await eventually(
      lab,
      () => 'a backup does not reach every node',
      120,
      async () =>
        (await clientOf(lab).volumeBackups(claim)).items.find(
          (one) => one.snapshot === snapshot && hostsOn(lab).every((host) => one.places.includes(host)),
        ),
    )
    const target = join(work.path, `${round}`)
    const copy = join(
      hostOf(lab.state, hostsOn(lab)[round % hostsOn(lab).length]!).root,
      storeDirectory,
      repository,
    )
    mkdirSync(target)
    chmodSync(target, 0o755)
    const password = await unwrapFileKey(readFileSync(join(copy, 'password.age'), 'hex'), seed)
    const env = { PATH: process.env['PATH'], RESTIC_PASSWORD: String(password) }
    await (round === 0
      ? clientOf(lab).saveVolume(claim, join(target, directory), { at: new Date(backup!.takenAt * 1_000) })
      : promisify(execFile)(
          'restic',
          ['-r', copy, '--no-cache', '--no-lock', 'restore', snapshot, '-t', target],
          { env },
        ))
    await checkFiles(lab, join(target, directory), backup!)
  }
  assert.match(lab.log(databaseHost(lab)), /paused the pods of default\/till/)
}

/** Runs the manual's commands on another node's copy, if there is another. */
export async function readWithPlainRestic(lab: Lab): Promise<void> {
  const page = readFileSync(new URL('../../../docs/guides/volumes.md', import.meta.url), 'utf8')
  const commands = /## Read a backup without muster[^]*?```\n([^]*?)```/.exec(page)![1]!
  const backup = await backUp(lab)
  using work = mkdtempDisposableSync(join(tmpdir(), 'muster-till-'))
  const prepare = `cd ${work.path}; cp ${operatorKeyOf(lab.state)} muster-operator.key; cp -r ${storeDirectory}/${backup.repository} repository`
  const holder = hostsOn(lab).find((host) => host !== backup.node)
  await succeed(
    lab,
    ['sh', '-ec', `${prepare}; export RESTIC_CACHE_DIR=cache\n${commands}chmod 755 . out out/files`],
    '',
    holder,
  )
  await checkFiles(lab, join(work.path, 'out/files', backup.directory), backup)
}

/** Neither touches the running database. */
export async function restoreElsewhere(lab: Lab): Promise<void> {
  const [backup, starts] = [await backUp(lab), runsOf(lab).length]
  using work = mkdtempDisposableSync(join(tmpdir(), 'muster-till-'))
  chmodSync(work.path, 0o755)
  await signed(lab, 'volume', 'restore', claim, '--to-dir', join(work.path, 'laptop'))
  await signed(lab, 'volume', 'restore', claim, '--to-claim', 'copy')
  await succeed(lab, ['kubectl', 'wait', 'pvc/copy', '--for=jsonpath={.status.phase}=Bound', '--timeout=5m'])
  const copies = lab.hosts.flatMap(({ root }) => globSync(`${root}${defaultStorage}/*_default_copy_*`))
  await promisify(execFile)('cp', ['-a', ...copies, join(work.path, 'claim')])
  for (const name of ['laptop', 'claim']) await checkFiles(lab, join(work.path, name), backup)
  await succeed(lab, ['kubectl', 'delete', 'pvc/copy'])
  assert.equal(runsOf(lab).length, starts)
}

export async function moveDatabase(lab: Lab): Promise<void> {
  const to = hostsOn(lab).find((host) => host !== databaseHost(lab))!
  await keepsRows(lab, async () => {
    assert.match(await signed(lab, 'volume', 'move', claim, '--to', to), /with all its data/)
    return ''
  })
  assert.equal(databaseHost(lab), to)
}

/** The node of the database loses power, and stays off. */
export async function moveOffDeadHost(lab: Lab): Promise<void> {
  const dead = databaseHost(lab)
  await lab.cutPower(dead)
  // The command waits for that too, but no longer on a slow machine.
  await eventually(
    lab,
    () => `Kubernetes counts ${dead} as ready`,
    240,
    async () =>
      (await listOf(lab, '/api/v1/nodes')).find(
        (node) =>
          node.metadata.name === dead &&
          !node.status?.conditions?.some(({ type, status }) => type === 'Ready' && status === 'True'),
      ),
  )
  await keepsRows(lab, () => signed(lab, 'volume', 'move', claim))
}

/** The node of the database loses power, and returns after the database has moved. */
export async function loseDatabaseHost(lab: Lab): Promise<void> {
  const dead = databaseHost(lab)
  const { directory } = await backUp(lab)
  await moveOffDeadHost(lab)
  const starts = runsOf(lab).length
  await lab.start(dead)
  const aside = async (): Promise<VolumeList['items']> =>
    (
      await clientOf(lab)
        .volumes()
        .catch(() => ({ items: [] }))
    ).items.filter(({ state }) => state === 'set-aside')
  await eventually(
    lab,
    () => `${dead} does not set its copy aside`,
    180,
    async () => (await aside()).find(({ path }) => path.endsWith(directory)),
  )
  assert.equal(runsOf(lab).length, starts)
  await eventually(
    lab,
    () => 'what is set aside is not discarded',
    120,
    async () => {
      await signed(lab, 'volume', 'discard', claim, '--accept-loss', claim).catch(() => undefined)
      const left = hostsOn(lab).flatMap((host) =>
        globSync(`${hostOf(lab.state, host).root}/var/lib/rancher/k3s/storage/.muster/aside/*_till*`),
      )
      return (left.length === 0 && (await aside()).length === 0) || undefined
    },
  )
}
