import { execFileSync } from 'node:child_process'
import { readFileSync, statSync } from 'node:fs'
import { dirname, join, matchesGlob } from 'node:path'
import { areas } from '../../test/areas.ts'
import { named, type Part, slowParts } from './parts.ts'

/** The files that differ from a commit, including those that are not committed yet. A renamed file has both names. */
export function changedSince(commit: string): readonly string[] {
  const git = (...words: readonly string[]): readonly string[] =>
    execFileSync('git', words, { encoding: 'utf8', stdio: 'pipe' }).split('\0').filter(Boolean)
  return [
    ...git('diff', '-z', '--name-only', '--no-renames', '--end-of-options', commit, '--'),
    ...git('ls-files', '-z', '--others', '--exclude-standard'),
  ]
}

export function areasOf(path: string): readonly string[] {
  return Object.keys(areas).filter((name) => areas[name]!.paths.some((glob) => matchesGlob(path, glob)))
}

export function partsOfArea(name: string): readonly Part[] {
  return named(slowParts, areas[name]?.parts ?? [])
}

/** The slow parts that these files concern, each with its reasons: the names of areas, and files of the test itself. */
export function concernedBy(paths: readonly string[]): ReadonlyMap<Part, readonly string[]> {
  const touched = [...new Set(paths.flatMap(areasOf))]
  const reasonsOf = (part: Part): readonly string[] => [
    ...touched.filter((name) => partsOfArea(name).includes(part)),
    ...inputsOf(part).intersection(new Set(paths)),
  ]
  return new Map(
    slowParts.map((part) => [part, reasonsOf(part)] as const).filter(([, why]) => why.length > 0),
  )
}

/**
 * What a test consists of besides the product: its files, the steps and fixtures that they name, and the pages that those
 * execute. Imports tell nothing about the product, since every lab imports the whole program.
 */
export function inputsOf({ files = [] }: Part): ReadonlySet<string> {
  const inputs = new Set(files)
  for (const file of inputs)
    if (/^test\/.*\.ts$/.test(file) || files.includes(file))
      for (const path of filesNamedIn(file)) inputs.add(path)
  return inputs
}

const namedIn = new Map<string, readonly string[]>()

/** A quoted path may start at the file, at the top, or in the manual. */
function filesNamedIn(file: string): readonly string[] {
  const resolve = (path: string): readonly string[] =>
    [dirname(file), '.', 'docs']
      .map((start) => join(start, path))
      .filter((each) => statSync(each, { throwIfNoEntry: false })?.isFile())
      .slice(0, 1)
  const paths =
    namedIn.get(file) ??
    [...readFileSync(file, 'utf8').matchAll(/'([\w.][\w./-]*)'/g)]
      .flatMap(([, path = '']) => resolve(path))
      .filter((path) => /^(test\/|docs\/|examples\/|README\.md$)/.test(path))
  namedIn.set(file, paths)
  return paths
}
