import { lstatSync, readdirSync, realpathSync, renameSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { messageOf } from '../../errors/index.ts'
import { persistentNames, systemPaths } from '../model/layout.ts'
import type { MountsPlan } from '../model/wanted-mounts.ts'
import type { Machine, MachineMode } from './machine.ts'
import { exists, makeDirectory, readIfThere, under, writeWhole } from './rooted-files.ts'
import type { StageProblem } from './stage-report.ts'

/** Makes the mounts. A path that persists starts with the image's content. Without a disk, nothing persists. */
export async function makeMounts(
  machine: Machine,
  mode: MachineMode,
  { mounts, problems }: MountsPlan,
): Promise<readonly StageProblem[]> {
  const found: StageProblem[] = problems.map(({ key, path, message, severity }) => ({
    where: `install.${key}`,
    message: `${path}: ${message}`,
    severity,
  }))
  const mounted = new Set(
    (readIfThere(machine.root, '/proc/self/mountinfo') ?? '')
      .split('\n')
      .map((line) => line.split(' ')[4] ?? ''),
  )
  for (const { kind, path } of mounts) {
    if (mounted.has(path)) continue
    try {
      if (kind === 'ephemeral') await mountTmpfs(machine, path)
      else if (mode === 'installed') await bind(machine, path)
    } catch (error) {
      const message = `${path}: ${messageOf(error)}`
      found.push({ where: `install.${kind}_mounts`, message, severity: 'error' })
    }
  }
  return found
}

const bindsPath = `${systemPaths.persistent}/${persistentNames.binds}`
/** Lists the paths that got the image's content, one a line. Others may exist only as a parent of such a path. */
const seededPath = `${bindsPath}/.seeded`

async function bind(machine: Machine, path: string): Promise<void> {
  const { root } = machine
  const source = `${bindsPath}${path}`
  if (!exists(root, path)) makeDirectory(root, path, { mode: 0o755 })
  refuseLink(root, path)
  // Only root may pass: the directories above the original path, which may restrict access, do not protect this copy.
  makeDirectory(root, bindsPath, { mode: 0o700 })
  const seeded = (readIfThere(root, seededPath) ?? '').split('\n').filter(Boolean)
  if (!seeded.includes(path)) {
    // The copy is made under another name and then moved, so that one that a power loss interrupted is never used.
    const seed = `${bindsPath}/.seed`
    rmSync(under(root, seed), { recursive: true, force: true })
    await runChecked(machine, ['cp', '-a', under(root, path), under(root, seed)])
    await runChecked(machine, ['sync', '-f', under(root, seed)])
    makeDirectory(root, source.slice(0, source.lastIndexOf('/')), { mode: 0o755 })
    moveAbsent(under(root, seed), under(root, source))
    rmSync(under(root, seed), { recursive: true, force: true })
    writeWhole(root, seededPath, `${[...seeded, path].join('\n')}\n`, { mode: 0o600, durable: true })
  }
  await runChecked(machine, ['mount', '--bind', under(root, source), under(root, path)])
}

/** Moves a tree into another one, which keeps what it has. */
function moveAbsent(from: string, to: string): void {
  const held = lstatSync(to, { throwIfNoEntry: false })
  if (held === undefined) return renameSync(from, to)
  if (!held.isDirectory() || !lstatSync(from).isDirectory()) return
  for (const name of readdirSync(from)) moveAbsent(join(from, name), join(to, name))
}

/** Throws for a path through a link: the owner of a directory above it could choose where it leads. */
export function refuseLink(root: string, path: string): void {
  const found = realpathSync(under(root, path)).slice(root === '' ? 0 : realpathSync(root).length)
  if (found !== path) throw new Error(`the path resolves through a symlink to ${found}`)
}

async function mountTmpfs(machine: Machine, path: string): Promise<void> {
  if (!exists(machine.root, path)) makeDirectory(machine.root, path, { mode: 0o755 })
  refuseLink(machine.root, path)
  await runChecked(machine, [
    'mount',
    '-t',
    'tmpfs',
    '-o',
    'mode=0755,nosuid,nodev',
    'tmpfs',
    under(machine.root, path),
  ])
}

async function runChecked(machine: Machine, argv: readonly string[]): Promise<void> {
  const { exitCode, stderr } = await machine.run(argv, { timeoutMs: 120_000 })
  if (exitCode !== 0) throw new Error(`\`${argv.join(' ')}\` exited with code ${exitCode}: ${stderr.trim()}`)
}
