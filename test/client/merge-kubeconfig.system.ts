// Holds the merge against the real kubectl, on generated files and lists of them.
import { execFileSync } from 'node:child_process'
import { existsSync, mkdtempDisposableSync, readFileSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import fc from 'fast-check'
import { expect, it } from 'vitest'
import { parse, stringify } from 'yaml'
import { mergeKubeconfig } from '../../src/client/merge-kubeconfig.ts'
import { providePodTools } from '../../src/lab/pod-tools.ts'
import { timeFactor } from '../support/time-factor.ts'

type Entries = readonly { readonly name: string; readonly [kind: string]: unknown }[] | null
type Config = Record<'clusters' | 'users' | 'contexts', Entries> & { 'current-context': string }

const name = fc.constantFrom('shop', 'shop-2', 'office', 'no')
const names = fc.uniqueArray(name, { maxLength: 3 })
const file = fc.oneof(
  { arbitrary: fc.constantFrom('missing', 'empty'), weight: 1 },
  {
    weight: 3,
    arbitrary: fc.record({
      clusters: names,
      users: names,
      contexts: fc.uniqueArray(fc.tuple(name, name), { maxLength: 3, selector: ([own]) => own }),
      current: fc.option(name, { nil: '' }),
      /** The networks that were merged into this file alone. */
      merged: fc.subarray(['aa', 'aaaa']),
      isJson: fc.boolean(),
    }),
  },
)

function merge(networkId: string, server: string, KUBECONFIG: string): Promise<unknown> {
  const given = {
    clusters: [{ cluster: { server } }],
    users: [{ user: { 'client-key-data': btoa(server) } }],
  }
  return mergeKubeconfig(JSON.stringify(given), { name: 'shop', networkId }, { KUBECONFIG })
}

it(
  'kubectl talks to the site, and everything else stays',
  async () => {
    const program = join(await providePodTools(console.log), 'kubectl')
    const check = fc.asyncProperty(fc.array(file, { minLength: 1, maxLength: 3 }), async (files) => {
      using home = mkdtempDisposableSync(join(tmpdir(), 'muster-kubectl-'))
      const paths = files.map((_, at) => join(home.path, `config${at}`))
      const KUBECONFIG = paths.join(':')
      const kubectl = (...words: readonly string[]): string =>
        execFileSync(program, ['config', ...words], {
          env: { KUBECONFIG, HOME: home.path },
          encoding: 'utf8',
        })
      const view = (...words: readonly string[]): Config =>
        JSON.parse(kubectl('view', '--raw', '-ojson', ...words))
      for (const [at, each] of files.entries()) {
        if (each === 'empty') writeFileSync(paths[at]!, '')
        if (typeof each === 'string') continue
        const config = {
          clusters: each.clusters.map((own) => ({
            name: own,
            cluster: { server: `https://${own}${at}.invalid` },
          })),
          users: each.users.map((own) => ({ name: own, user: { token: `${own}${at}` } })),
          contexts: each.contexts.map(([own, of]) => ({ name: own, context: { cluster: of, user: of } })),
          'current-context': each.current,
        }
        writeFileSync(
          paths[at]!,
          each.isJson ? JSON.stringify(config) : stringify(config, { compat: 'yaml-1.1' }),
        )
        for (const id of each.merged) await merge(id, `https://${id}.invalid`, paths[at]!)
      }
      const currents = (): readonly unknown[] =>
        paths.map(
          (path) =>
            existsSync(path) && (parse(readFileSync(path, 'utf8')) as Config | null)?.['current-context'],
        )
      const [before, currentsBefore] = [view(), currents()]

      await merge('aa', 'https://new.invalid', KUBECONFIG)
      expect(view('--minify')).toMatchObject({
        clusters: [{ cluster: { server: 'https://new.invalid' } }],
        users: [{ user: { 'client-key-data': btoa('https://new.invalid') } }],
      })
      const after = view()
      const isOwn = (entry: object): boolean =>
        ['https://aa.invalid', btoa('https://aa.invalid')].some((text) =>
          JSON.stringify(entry).includes(`"${text}"`),
        )
      for (const kind of ['clusters', 'users', 'contexts'] as const)
        expect(after[kind]).toEqual(
          expect.arrayContaining((before[kind] ?? []).filter((entry) => !isOwn(entry))),
        )
      // A context that named nothing must not lead to the site now.
      const isNew = (kind: 'clusters' | 'users', own: unknown): boolean =>
        !before[kind]?.some((entry) => entry.name === own) && after[kind]!.some((entry) => entry.name === own)
      for (const { context } of before.contexts ?? [])
        expect(isNew('users', (context as { user: string }).user)).toBe(false)

      const switched = currents().flatMap((each, at) =>
        (each || '') === (currentsBefore[at] || '') ? [] : at,
      )
      kubectl('set', 'current-context', 'probe')
      expect(switched).toEqual(
        before['current-context'] === after['current-context'] ? [] : [currents().indexOf('probe')],
      )
    })
    await fc.assert(check, { numRuns: 60, seed: 1 })
  },
  200_000 * timeFactor,
)
