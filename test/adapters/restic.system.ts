// Proves, with real restic and a real freezer, that odd files come back exactly, and that pods thaw whatever happens.
import assert from 'node:assert/strict'
import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import {
  existsSync,
  globSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmdirSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { basename, dirname, join } from 'node:path'
import { afterAll, beforeAll, expect, it, onTestFinished, vi } from 'vitest'
import { runProgram } from '../../src/adapters/exec.ts'
import { Restic } from '../../src/adapters/volumes/restic.ts'
import { timeFactor } from '../support/time-factor.ts'
import { provideRestic } from '../support/tools.ts'

const top = mkdtempSync(join(tmpdir(), 'muster-restic-'))
const init = { scratch: join(top, 'run'), hasSystemd: false }
const restic = new Restic({ ...init, run: runProgram })
const repository = { path: join(top, 'repository'), password: 'shop/db:secret' }
const job = { repository, directory: join(top, 'volume'), parent: undefined }
const target = join(top, 'target')
const { signal } = new AbortController()
const patience = { timeout: 30_000 * timeFactor }

const sh = (script: string, cwd = job.directory): string =>
  execFileSync('sh', ['-ec', script], { cwd, encoding: 'latin1' })
const contentOf = (cwd: string): string =>
  sh(
    `{ find . -printf '%p %y %m %U:%G %n %l %T@\\n'; find . -type f -exec cksum {} +; getfattr -RPhd .; } | sort`,
    cwd,
  )

async function take(parent?: string): Promise<string> {
  const result = await restic.snapshot([{ ...job, parent }], { signal })
  return typeof result === 'string' ? '' : result[0]!.id
}

beforeAll(async () => {
  process.env['PATH'] = `${dirname(await provideRestic())}:${process.env['PATH']}`
  mkdirSync(job.directory)
  await restic.create(repository, signal)
})
afterAll(() => rmSync(top, { recursive: true }))

it('restores owners, attributes, holes and links, and then only what has changed', async () => {
  sh(`mkdir ../outside folder; echo secret >../outside/file; ln -s ${top}/outside link; echo 1 >folder/file; echo 1 >same
    echo 1 >sly; ln sly twin; echo 1 >gone; mkfifo pipe; truncate -s 64M holes; echo 1 >"$(printf 'odd\\377')"
    chown 70:71 . same; chmod 2770 .; setfattr -n user.note -v hello . same`)
  const copy = join(target, 'volume')
  let base: string | undefined
  const checkCopy = async (): Promise<void> => {
    const before = contentOf(job.directory)
    const snapshot = await take(base)
    await restic.restore(repository, { snapshot, target, base }, signal)
    expect([contentOf(copy), contentOf(job.directory)]).toEqual([before, before])
    base = snapshot
  }
  await checkCopy()
  expect(statSync(join(copy, 'holes')).blocks).toBeLessThan(4_096)
  const bornAt = statSync(join(copy, 'same')).birthtimeMs
  sh(`touch -r sly ../time; echo 2 >sly; touch -r ../time sly; rm -r gone link folder
    mkdir link; echo 2 >link/file; ln -s ${top}/outside folder`)
  await checkCopy()
  expect(statSync(join(copy, 'same')).birthtimeMs).toBe(bornAt)
  expect(sh('cat ../outside/*')).toBe('secret\n')
  for (const links of [
    'cp -p twin copy; mv copy twin',
    'ln -f sly twin; ln sly third',
    'cp -p sly copy; mv copy sly',
  ]) {
    sh(links)
    await checkCopy()
  }
  expect(statSync(join(copy, 'same')).birthtimeMs).toBe(bornAt)
  sh('touch -r odd* ../time; echo 2 | tee odd*; touch -r ../time odd*')
  await checkCopy()
})

it('works with its packs elsewhere, and reads them only to restore', async () => {
  const [whole, directory] = [{ ...repository, path: join(top, 'slim') }, mkdtempSync(join(top, 'large-'))]
  const away = new Map<string, Buffer>()
  let isReadable = false
  const absent = {
    list: async () => new Map([...away].map(([name, { length }]) => [name, length])),
    forget: (name: string) => void away.delete(name),
    async bring(name: string) {
      assert.ok(isReadable, 'the bucket is write-only')
      writeFileSync(join(whole.path, name), away.get(name)!)
    },
    async makeRoom() {
      for (const name of globSync('data/*/*', { cwd: whole.path })) {
        away.set(name, readFileSync(join(whole.path, name)))
        rmSync(join(whole.path, name))
      }
    },
  }
  const slim = { ...whole, absent }
  const save = async (to: typeof whole, parent?: string): Promise<string> => {
    sh('head -c 100000 /dev/urandom >changing', directory)
    return (
      (await restic.snapshot([{ repository: to, directory, parent }], { signal })) as readonly {
        id: string
      }[]
    )[0]!.id
  }
  sh('mkdir old; head -c 100000 /dev/urandom >old/photo', directory)
  await restic.create(whole, signal)
  const first = await save(whole)
  await restic.keepListings(slim, signal)
  await absent.makeRoom()
  const second = await save(slim, first)
  const snapshot = await save(slim, second)
  rmSync(join(whole.path, 'snapshots', second))
  const packs = away.size
  await restic.prune(slim, 0, signal)
  expect(away.size).toBeLessThan(packs)
  await expect(restic.restore(slim, { snapshot, target }, signal)).rejects.toThrow('write-only')
  isReadable = true
  await restic.restore(slim, { snapshot, target }, signal)
  expect(contentOf(join(target, basename(directory)))).toBe(contentOf(directory))
  expect(await restic.check(slim, signal)).toBeUndefined()
})

/** A machine with cgroup v1 usually has the tree of v2 as well, whose freezer needs no controller. */
const freezers = [
  ...readFileSync('/proc/mounts', 'utf8').matchAll(/^\S+ (\S+) (?:(cgroup2) |cgroup \S*\bfreezer\b)/gm),
].map(([, tree, v2]) => [
  v2 ? 'v2' : 'v1',
  join(tree!, basename(top)),
  v2 ? 'cgroup.freeze' : 'freezer.state',
])

it.each(freezers)('backs up one moment of a writer, with cgroup %s', async (_, cgroup) => {
  const directory = mkdtempSync(join(top, 'busy-'))
  mkdirSync(cgroup)
  const script = `echo $$ >${cgroup}/cgroup.procs; echo; while :; do echo >>a; echo >>z; done`
  sh('head -c 20000000 /dev/urandom >m', directory)
  const writer = spawn('sh', ['-c', script], { cwd: directory })
  onTestFinished(async () => {
    writer.kill('SIGKILL')
    await once(writer, 'exit')
    rmdirSync(cgroup)
  })
  await once(writer.stdout, 'data')
  const rowsIn = (folder: string): number[] => ['a', 'z'].map((name) => statSync(join(folder, name)).size)
  const pause = { users: [{ uid: '', cgroup, volumes: [], containers: [] }], seconds: 600 }
  const taken = await restic.snapshot([{ ...job, directory, mustRest: true }], { signal, pause })
  assert.ok(typeof taken !== 'string', `the backup ended as ${taken as string}`)
  const copy = mkdtempSync(join(top, 'copy-'))
  await restic.restore(repository, { snapshot: taken[0]!.id, target: copy }, signal)
  const [first, last] = rowsIn(join(copy, basename(directory)))
  expect([0, 1]).toContain(first! - last!)
  await vi.waitFor(() => expect(rowsIn(directory)[0]).toBeGreaterThan(first!), patience)
  rmSync(join(repository.path, 'snapshots', taken[0]!.id))
})

it.each(freezers)('thaws at the limit, after an abort or a killed agent: %s', async (_, cgroup, state) => {
  mkdirSync(cgroup)
  // It keeps restic waiting.
  const blocker = spawn('flock', [repository.path, 'sh', '-c', 'echo; cat'])
  onTestFinished(() => {
    blocker.stdin.end()
    rmdirSync(cgroup)
  })
  await once(blocker.stdout, 'data')
  const isFrozen = (): boolean => /^(1|FROZEN)/.test(readFileSync(join(cgroup, state), 'utf8'))
  const untilFrozen = (is: boolean): Promise<void> => vi.waitFor(() => expect(isFrozen()).toBe(is), patience)
  const pause = (seconds: number) => ({ users: [{ uid: '', cgroup, volumes: [], containers: [] }], seconds })
  expect([await restic.snapshot([job], { signal, pause: pause(1) }), isFrozen()]).toEqual(['too-slow', false])

  const stop = new AbortController()
  const aborted = restic.snapshot([job], { signal: stop.signal, pause: pause(600) })
  await untilFrozen(true)
  stop.abort(new Error('stopped'))
  await expect(aborted).rejects.toThrow('stopped')
  expect(isFrozen()).toBe(false)

  const code = `import { runProgram as run } from './src/adapters/exec.ts'; import { Restic } from './src/adapters/volumes/restic.ts'
    await new Restic({ ...${JSON.stringify(init)}, run }).snapshot([${JSON.stringify(job)}], { pause: ${JSON.stringify(pause(5))}, signal: new AbortController().signal })`
  const agent = spawn(process.execPath, ['--input-type=module', '-e', code])
  await untilFrozen(true).finally(() => agent.kill('SIGKILL'))
  await untilFrozen(false)
  await restic.thaw()
  expect(sh('ls', init.scratch)).toBe('')
})

/** Runs a script in place of a program, which it finds in `$real`. */
function standIn(program: string, script: string): void {
  const [bin, path] = [mkdtempSync(join(top, 'bin-')), process.env['PATH']]
  writeFileSync(join(bin, program), `#!/bin/sh\nreal=${sh(`command -v ${program}`)}${script}`, {
    mode: 0o755,
  })
  process.env['PATH'] = `${bin}:${path}`
  onTestFinished(() => void (process.env['PATH'] = path))
}

it('notices a writer that is not frozen, but takes an empty volume and odd dates', async () => {
  const resting = { ...job, directory: mkdtempSync(join(top, 'quiet-')), mustRest: true }
  expect(await restic.snapshot([resting], { signal })).toMatchObject([{ bytes: 0 }])
  sh('touch -d 2200-01-01 future', resting.directory)
  expect(await restic.snapshot([resting], { signal })).toMatchObject([{ bytes: 0 }])
  standIn('restic', `$real "$@"; sleep 1.1; echo 2 >${resting.directory}/index`)
  expect(await restic.snapshot([resting], { signal })).toBe('changed')
})

it.each([
  ['no such file or directory', 2],
  ['input/output error', 0],
])('excuses only a file that has vanished: %s', async (cause, count) => {
  standIn(
    'restic',
    `$real "$@"; echo '{"message_type":"error","error":{"message":"lstat tmp: ${cause}"}}' >&2; exit 3`,
  )
  expect(await restic.snapshot([job, job], { signal }).catch(() => [])).toHaveLength(count)
})

it('gives up immediately if a pack does not fit', async () => {
  standIn(
    'restic',
    `echo 'Save(<data/629ee964bd>) returned error, retrying after 1s: write tmp: no space left on device' >&2; sleep 900`,
  )
  for (const more of [{}, { pause: { users: [], seconds: 600 } }])
    await expect(
      restic.snapshot([job], { signal: AbortSignal.timeout(patience.timeout), ...more }),
    ).rejects.toThrow('no space left on device')
})

it('clones a volume exactly (with a plain copy, which every file system has)', async () => {
  const clone = join(top, 'clone')
  standIn('cp', 'exec $real "$@" --reflink=auto')
  expect([await restic.canClone(top), await restic.flush(job.directory, 0)]).toEqual([true, true])
  expect(
    await restic.clone([{ ...job, clone, mustRest: true }], { signal, pause: { users: [], seconds: 600 } }),
  ).toBe(true)
  expect(contentOf(clone)).toBe(contentOf(job.directory))
})

it('prunes what is forgotten, and notices a damaged pack', async () => {
  sh('head -c 3000000 /dev/urandom >large')
  rmSync(join(repository.path, 'snapshots', await take()))
  sh('rm large')
  const snapshot = await take()
  sh(`echo garbled >locks/${'a'.repeat(64)}`, repository.path)
  await restic.prune(repository, 1e9, signal)
  expect(sh('find data -size +1000k', repository.path)).toBe('')
  expect(await restic.check(repository, signal)).toBeUndefined()
  sh('for pack in data/*/*; do shred -xn1 $pack; done', repository.path)
  expect(await restic.check(repository, signal)).toContain('restic check failed')
  await expect(restic.restore(repository, { snapshot, target }, signal)).rejects.toThrow(
    'restic restore failed',
  )
  expect(existsSync(job.directory)).toBe(true)
})
