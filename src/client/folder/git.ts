import { spawnSync } from 'node:child_process'
import { appendFileSync, existsSync, mkdirSync, realpathSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join, resolve } from 'node:path'
import { MusterError } from '../../errors/index.ts'
import { scratchDirectory } from '../../system/disposable.ts'
import { isCode, readIfPossible } from '../../system/files.ts'

/** The files that Git tracks below a directory, by their relative paths. */
export interface GitIndex {
  /** Mode and blob of each. */
  readonly entries: Readonly<Record<string, string>>
  /** Those with changes that are not staged. */
  readonly modified: ReadonlySet<string>
  /** Git is not installed, so any change may be from a commit. */
  readonly isUnknown?: true
}

/** Undefined outside a repository. Throws ERR_SITE_FOLDER. */
export function readIndex(directory: string): GitIndex | undefined {
  if (repositoryOf(realpathSync(directory)) === undefined) return undefined
  const { status, stdout, stderr, error } = git(directory, ['ls-files', '-tszcm'])
  if (isCode(error, 'ENOENT')) return { entries: {}, modified: new Set(), isUnknown: true }
  if (stderr.includes('not a git repository')) return undefined
  if (status !== 0)
    throw new MusterError('ERR_SITE_FOLDER', { path: directory, detail: `git ls-files: ${stderr.trim()}` })
  const [entries, modified] = [new Map<string, string>(), new Set<string>()]
  for (const [, tag, entry = '', path = ''] of stdout.matchAll(/(\S) ([^\t]+)\t([^\0]+)\0/g))
    if (tag === 'C') modified.add(path)
    else entries.set(path, entry)
  return { entries: Object.fromEntries(entries), modified }
}

export function repositoryOf(directory: string): string | undefined {
  if (existsSync(join(directory, '.git'))) return directory
  return directory === dirname(directory) ? undefined : repositoryOf(dirname(directory))
}

/** Has Git ignore these paths whatever a commit or another branch does to .gitignore. Only a line with `!` there overrules it. */
export function exclude(directory: string, paths: readonly string[]): void {
  const [file = '', prefix = ''] = git(directory, [
    'rev-parse',
    '--git-path',
    'info/exclude',
    '--show-prefix',
  ]).stdout.split('\n')
  if (file === '') return
  const path = resolve(directory, file)
  const known = readIfPossible(path)?.split('\n') ?? []
  const lines = paths
    .map((each) => `/${prefix}${each}`.replaceAll(/[*?[\\]/g, '\\$&'))
    .filter((line) => !known.includes(line))
  mkdirSync(dirname(path), { recursive: true })
  if (lines.length > 0) appendFileSync(path, `\n${lines.join('\n')}\n`)
}

/** The text of a file in the index, in a commit, or in a stage of a conflict such as `:2`. */
export function textInGit(directory: string, path: string, commit = ''): string | undefined {
  const { status, stdout } = git(directory, ['cat-file', 'blob', `${commit}:./${path}`])
  return status === 0 ? stdout.replaceAll('\r\n', '\n') : undefined
}

const commitsMax = 20

/** The newest commits that have changed these paths after another, the newest first. */
export function commitsAfter(
  directory: string,
  earlier: string | undefined,
  paths: readonly string[],
): readonly string[] {
  const range = ['HEAD', 'MERGE_HEAD', ...(earlier === undefined ? [] : [`^${earlier}`])]
  const words = ['rev-list', '--ignore-missing', '--full-history', '--topo-order', `-${commitsMax}`, ...range]
  return git(directory, [...words, '--', ...paths]).stdout.match(/\w+/g) ?? []
}

/** Merges two changes of a text. The result has conflict markers where they clash. */
export function mergeTexts(
  base: string,
  [ourName, ours]: readonly [string, string],
  [theirName, theirs]: readonly [string, string],
): string {
  using scratch = scratchDirectory(join(tmpdir(), 'muster-merge-'))
  const files = Object.entries({ ours, base, theirs })
  for (const [name, text] of files) writeFileSync(join(scratch.path, name), text)
  const labels = [ourName, 'base', theirName].flatMap((label) => ['-L', label])
  const { stdout } = git(scratch.path, ['merge-file', '-p', ...labels, ...files.map(([name]) => name)])
  return stdout || `<<<<<<< ${ourName}\n${ours}=======\n${theirs}>>>>>>> ${theirName}\n`
}

function git(
  cwd: string,
  words: readonly string[],
): { status: number | null; stdout: string; stderr: string; error: Error | undefined } {
  const options = { cwd, encoding: 'utf8', maxBuffer: 2 ** 28, env: { ...process.env, LC_ALL: 'C' } } as const
  // Under sudo, the repository is another user's. None of its hooks runs.
  const settings = [`safe.directory=${repositoryOf(realpathSync(cwd)) ?? cwd}`, 'core.fsmonitor=false']
  const all = [...settings.flatMap((each) => ['-c', each]), ...words]
  const { status, stdout, stderr, error } = spawnSync('git', all, options)
  return { status, stdout: error ? '' : stdout, stderr: error?.message ?? stderr, error }
}
