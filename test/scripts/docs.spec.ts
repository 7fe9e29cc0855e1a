// Proves that every generated page matches the source, and that every Kairos key is documented.
import { readFileSync } from 'node:fs'
import { describe, expect, it } from 'vitest'
import { parseDocComments } from '../../scripts/docs/doc-comments.ts'
import { generatedPages } from '../../scripts/docs/pages.ts'
import { flagsOf } from '../../src/cli/arguments.ts'
import { commands } from '../../src/cli/commands.ts'
import { configSchema, declaredKeys } from '../../src/config/json-schema.ts'
import { kairosKeys } from '../../src/config/kairos.ts'
import { errorCatalogue } from '../../src/errors/index.ts'

describe('generated pages', () => {
  it.each([...generatedPages.keys()])('%s is up to date (else: npm run docs)', (path) => {
    const written = readFileSync(new URL(`../../${path}`, import.meta.url), 'utf8')
    expect(written).toBe(generatedPages.get(path)?.())
  })

  it('tell every code of the catalogue', () => {
    const page = generatedPages.get('docs/reference/errors.md')?.() ?? ''
    for (const code of Object.keys(errorCatalogue)) expect(page).toContain(`## ${code}\n`)
  })

  it('describe every command that is not hidden, with all its flags and examples', () => {
    const parts = (generatedPages.get('docs/reference/cli.md')?.() ?? '').split('\n### ')
    for (const command of commands) {
      const name = `muster ${command.path.join(' ')}`
      const part = parts.find((each) => each.startsWith(`${name}\n`))
      expect(part === undefined, name).toBe(command.hidden === true)
      if (part === undefined) continue
      const flags = Object.keys(flagsOf(command)).filter((flag) => flag !== 'help')
      for (const text of [...flags.map((flag) => `--${flag}`), ...command.examples])
        expect(part).toContain(text)
    }
  })

  it('tell every own key', () => {
    const page = generatedPages.get('docs/reference/configuration.md')?.() ?? ''
    const keys = declaredKeys(configSchema().properties?.['muster'], 'muster')
    expect(keys.length).toBeGreaterThan(40)
    for (const { key, schema } of keys) {
      expect(page).toContain(`\`${key}\``)
      expect(schema.description ?? '', key).not.toBe('')
    }
  })

  it('tell the keys of an installation that the installer takes, and no other', () => {
    const page = generatedPages.get('docs/reference/configuration.md')?.() ?? ''
    const keys = [...page.matchAll(/^\| `install\.(\S+)`/gm)].map(([, key]) => key)
    for (const taken of [
      'auto',
      'device',
      'wipe',
      'bind_mounts',
      'extra-partitions',
      'partitions.state.size',
    ])
      expect(keys).toContain(taken)
    for (const refused of ['no-format', 'partitions.bios.size', 'partitions.oem.fs', 'system.label'])
      expect(keys).not.toContain(refused)
  })

  it('tell what becomes of every Kairos key for clusters', () => {
    const leaves = ['p2p', 'k3s', 'k3s-agent', 'kubevip'].flatMap((block) =>
      declaredKeys(configSchema().properties?.[block], block).filter(
        ({ schema }) => schema.properties === undefined,
      ),
    )
    expect(kairosKeys.map(({ key }) => key).toSorted()).toEqual(leaves.map(({ key }) => key).toSorted())
  })
})

describe('parseDocComments', () => {
  it('joins a comment of several lines', () => {
    const source =
      '/** One. */\nexport const a = 1\n/**\n * Two\n * lines.\n */\nexport const b = 2\nexport const c = 3\n'
    expect([...parseDocComments(source)]).toEqual([
      ['a', 'One.'],
      ['b', 'Two lines.'],
    ])
  })
})
