// Proves that what users read uses the words of Kubernetes, k3s and etcd, by searching the strings of src and the prose of
// the manual for terms that muster does not use.
import { globSync, readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { describe, expect, it } from 'vitest'
import { readTree } from './architecture/tree.ts'
import { type Passage, stringsOf } from './support/source-strings.ts'

const top = fileURLToPath(new URL('..', import.meta.url))

/** Terms to avoid, and what to write instead. Words with a common ordinary sense ("found", "order") need a context. */
const terms: readonly (readonly [pattern: string, instead: string])[] = [
  ['found(s|ed|ing|ers?)|found (a|the|one|two) clusters?', 'bootstrap'],
  ['charter(s|ed)?', 'initial plan'],
  ['initiali[sz]ers?', 'first server'],
  ['by turns|(its|their|whose) turns?', 'rolling, one at a time, next to reboot'],
  ["(an|the operator's|this|another|signed) order(?! of)|orders(?! of)|ordered", 'signed request, rollout'],
  ['roll-outs?', 'rollout'],
  ['pieces?', 'chunk'],
  ['guests?', 'pending node'],
  ['doors?|doorkeepers?', 'admission, connection gater'],
  ['medium', 'install media, ISO'],
  ['(carry|carries|carried|carrying)( it| them| that)? out', 'apply, run'],
  ['former', 'previous'],
  ['obstacles?|flaws?', 'blocker, violation'],
  ['for good', 'permanently'],
  ['at once', 'immediately, at the same time'],
  ['by (itself|themselves)|without a hand', 'automatically, unattended'],
  ['(tries|tried|trying) again', 'retries'],
  ['anew', 'again'],
  ['somebody|whoever|nobody', 'a node, no node, anyone'],
]

/** Texts that may contain such a term: the start of the file's path, the text, and why. */
const exceptions: readonly (readonly [path: string, text: RegExp, why: string])[] = [
  ['', /guest[ -]agent/i, "QEMU's name for it"],
  [
    '',
    /(wait|phase|default:) chartered|chartered( +the initial plan|, active)/,
    'a goal of `muster wait`, and a phase of the plan',
  ],
  ['docs/reference/conditions.md', /Chartered/, 'a condition type'],
  ['src/core/planner/level1-causes.ts', /initialiser/, 'hashed into plans of level 1'],
  ['src/os/releases/', /muster pieces 1/, 'the header of a chunk list, which is hashed'],
  ['src/os/image/image-accounts.ts', /nobody:/, 'a system account'],
]

/** Pages for people who work on muster. They use the protocol's own terms. */
const internalPages = /^internals\/(protocol|proof|transcripts|decisions)/

/** Paragraphs of a page, without code blocks and link targets. */
function paragraphsOf(page: string): readonly Passage[] {
  const prose = page.replaceAll(/^ *```[^]*?^ *```|\]\([^)\s]*\)/gm, (part) => part.replaceAll(/./g, ' '))
  return [...prose.matchAll(/\S.*(\n *\S.*)*/g)].map(({ 0: text, index }) => ({ offset: index, text }))
}

// A term next to `-`, `_`, `/`, `.` or `{` is part of a name, such as a flag, a path or a route.
const searches = terms.map(
  ([pattern, instead]) =>
    [new RegExp(String.raw`(?<![\w/.{-])(${pattern})(?![\w/-]|\.\w)`, 'gi'), instead] as const,
)

function violationsIn(path: string, content: string, allowed = exceptions): readonly string[] {
  const passages = path.endsWith('.md') ? paragraphsOf(content) : stringsOf(path, content)
  return passages.flatMap(({ offset, text }) => {
    const prose = allowed
      .filter(([start]) => path.startsWith(start))
      .reduce(
        (rest, [, pattern]) => rest.replaceAll(new RegExp(pattern, `g${pattern.flags}`), '…'),
        text.replaceAll(/`[^`]*`/g, '…').replaceAll(/\s+/g, ' '),
      )
    return searches.flatMap(([search, instead]) =>
      [...prose.matchAll(search)].map(({ 0: term, index }) => {
        const line = content.slice(0, offset).split('\n').length
        const context = prose.slice(Math.max(0, index - 30), index + term.length + 30)
        return `${path}:${line}: "${term}" (write: ${instead}) in "${context}"`
      }),
    )
  })
}

describe('the search', () => {
  it.each([
    ['a.ts', "const a = 'Ban it for good'", 'a.ts:1: "for good" (write: permanently)'],
    ['a.ts', '\nconst a = `${b} restarts by\n  itself`', 'a.ts:2: "by itself"'],
    ['a.ts', "const a = `${b ? 'the founding waits' : ''}`", '"founding"'],
    ['a.md', '# Title\n\n```\ncode\n```\n\nInsert the Medium.\n', 'a.md:7: "Medium"'],
  ])('finds a term in %s: %j', (path, content, violation) => {
    expect(violationsIn(path, content)).toEqual([expect.stringContaining(violation)])
  })

  it.each([
    ['a.ts', "// at once\nconst founding = { for: 'charter', help: 'wait for `chartered`, see /v1/pieces' }"],
    ['a.ts', "const a = 'not found, in alphabetical order; ask the guest agent'"],
    ['a.md', 'See [`initialiser`](protocol.md#charter).\n\n```\nthe charter\n```\n'],
  ])('ignores comments, names, code and ordinary senses in %s: %j', (path, content) => {
    expect(violationsIn(path, content)).toEqual([])
  })
})

describe('what users read', () => {
  const pages = globSync('**/*.md', { cwd: `${top}/docs` }).filter((name) => !internalPages.test(name))
  const files = [
    ...readTree(top, ['src']),
    ...[
      ...globSync(['{README,SECURITY}.md', 'examples/**/*.md'], { cwd: top }),
      ...pages.map((name) => `docs/${name}`),
    ].map((path) => [path, readFileSync(`${top}/${path}`, 'utf8')] as const),
  ]

  it("uses the field's words", () => {
    expect(files.length).toBeGreaterThan(300)
    expect(files.flatMap(([path, content]) => violationsIn(path, content))).toEqual([])
  })

  it.each(exceptions)('still needs the exception for %s %s', (start, pattern) => {
    const others = exceptions.filter(([path, text]) => path !== start || text !== pattern)
    const isNeeded = files.some(
      ([path, content]) =>
        path.startsWith(start) &&
        pattern.test(content) &&
        violationsIn(path, content, others).length > violationsIn(path, content).length,
    )
    expect(isNeeded).toBe(true)
  })
})
