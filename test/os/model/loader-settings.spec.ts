// Proves that muster knows what systemd-boot starts next when somebody has chosen something there: the order in which
// the loader looks at its settings, and the patterns that it compares names with.
import { describe, expect, it } from 'vitest'
import type { LoaderSettings } from '../../../src/os/model/loader-settings.ts'
import type { EntryFacts } from '../../../src/os/model/slots.ts'
import { loaderChoices, menuSeconds, nextStart } from '../../../src/os/model/loader-settings.ts'

const entry = (name: string, mode = 'installed'): EntryFacts => ({
  name,
  bytes: 1,
  uki: {
    bytes: 1,
    mode,
    imageId: name,
    version: /_([^+]*?)(\+|\.efi)/.exec(name)?.[1] ?? '1.1',
    sortKey: mode === 'installed' ? 'muster' : 'muster-recovery',
    blocks: 1,
    salt: '',
  },
})
const entries = [
  entry('muster_1.0.efi'),
  entry('muster_1.1.efi'),
  entry('muster_1.2+0-3.efi'),
  entry('muster_1.3+3.efi'),
  entry('muster-recovery.efi', 'recovery'),
]
const names = entries.map(({ name }) => name)
const set = (
  variables: LoaderSettings['variables'],
  file: string | undefined = 'timeout 0\neditor no\n',
): LoaderSettings => ({ variables, file })

describe('what the loader starts next', () => {
  it.each([
    ['the newest', {}, undefined, 'muster_1.3+3.efi'],
    ['what was pinned', { LoaderEntryDefault: 'muster_1.0.efi' }, undefined, 'muster_1.0.efi'],
    ['the recovery', { LoaderEntryDefault: 'Muster-Recovery.efi' }, undefined, 'muster-recovery.efi'],
    ['an image without tries', { LoaderEntryDefault: 'muster_1.2*' }, undefined, 'muster_1.2+0-3.efi'],
    ['the first that fits', { LoaderEntryDefault: 'muster_*' }, undefined, 'muster_1.3+3.efi'],
    [
      'once something else than what was pinned',
      { LoaderEntryDefault: 'muster_1.0.efi', LoaderEntryOneShot: 'muster_1.[1].efi' },
      undefined,
      'muster_1.1.efi',
    ],
    [
      'what ran last',
      { LoaderEntryDefault: '@saved', LoaderEntryLastBooted: 'muster_1.1.efi' },
      undefined,
      'muster_1.1.efi',
    ],
    ['what the file says', {}, 'timeout 3\ndefault  muster_1.1.efi\n', 'muster_1.1.efi'],
    ['not what is gone', { LoaderEntryDefault: 'muster_0.9.efi' }, undefined, 'muster_1.3+3.efi'],
    ['not what is no pattern', { LoaderEntryDefault: 'muster_[.efi' }, undefined, 'muster_1.3+3.efi'],
    ['the setup', { LoaderEntryOneShot: 'auto-reboot-to-firmware-setup' }, undefined, undefined],
  ])('is %s', (_, variables, file, expected) => {
    expect(nextStart(entries, set(variables, file))?.name).toBe(expected)
  })
})

describe('what was chosen', () => {
  const chosen = (variables: LoaderSettings['variables'], file?: string, once = false): readonly string[] =>
    loaderChoices(names, set(variables, file), once).map(({ setting, effect }) => `${setting}: ${effect}`)

  it('is nothing as long as nobody chose', () => {
    expect(chosen({ LoaderConfigTimeout: '0', LoaderEntryLastBooted: 'muster_1.1.efi' })).toEqual([])
    expect(chosen({ LoaderConfigTimeout: 'menu-hidden' }, undefined, true)).toEqual([])
  })

  it('is a default, also one that fits only after a change of the counter', () => {
    for (const pattern of ['muster_1.3.efi', 'muster_1.3+2-1.efi', 'muster_1*', 'auto-efi-shell'])
      expect(chosen({ LoaderEntryDefault: pattern })).toEqual([`LoaderEntryDefault: always boots ${pattern}`])
  })

  it('is not the default of another system with this loader', () => {
    expect(chosen({ LoaderEntryDefault: 'arch.conf' })).toEqual([])
  })

  it('is a menu that costs time at each start, or waits for ever', () => {
    expect(chosen({ LoaderConfigTimeout: '5' }, 'timeout menu-force\n')).toEqual([
      'LoaderConfigTimeout: shows its menu for 5 s at every boot',
      'loader.conf: waits for a menu selection at every boot',
    ])
  })

  it('counts once where it was asked for once', () => {
    const variables = { LoaderEntryOneShot: 'muster_1.0.efi', LoaderConfigTimeoutOneShot: '9' }
    expect(chosen(variables)).toEqual([])
    expect(chosen(variables, undefined, true)).toEqual([
      'LoaderEntryOneShot: boots muster_1.0.efi once',
      'LoaderConfigTimeoutOneShot: shows its menu for 9 s at the next boot',
    ])
  })
})

it('knows for how long the menu was open', () => {
  expect(menuSeconds(set({ LoaderTimeExecUSec: '9000000' }))).toBeUndefined()
  expect(menuSeconds(set({ LoaderTimeMenuUSec: '2000000', LoaderTimeExecUSec: '602400000' }))).toBe(600)
})
