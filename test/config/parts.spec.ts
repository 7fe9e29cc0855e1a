// Proves the small parts of the configuration with examples and properties: templates, edit distances, networks, flags,
// schema, output.
import fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import type { Diagnostic } from '../../src/config/index.ts'
import {
  configSchema,
  formatDiagnostic,
  peerMultiaddr,
  readConfig,
  renderTemplate,
} from '../../src/config/index.ts'
import { parseK3sArguments } from '../../src/config/k3s-args.ts'
import { durationMs, formatDuration } from '../../src/config/schema/fields.ts'
import { closest, editDistance } from '../../src/config/suggest.ts'

describe('renderTemplate', () => {
  const values = { MachineID: '0123456789abcdef0123456789abcdef' }
  it.each([
    ['plain', 'plain'],
    ['a-{{ trunc 4 .MachineID }}', 'a-0123'],
    ['{{trunc -4 .MachineID}}-{{- .MachineID -}}', `cdef-${values.MachineID}`],
  ])('%s', (template, text) => {
    expect(renderTemplate(template, values)).toEqual({ kind: 'text', text })
  })
  it('gives each machine a random name of its own that stays', () => {
    const nameOf = (MachineID: string): unknown => renderTemplate('n-{{ trunc 4 .Random }}', { MachineID })
    expect(nameOf('a')).toEqual({ kind: 'text', text: expect.stringMatching(/^n-[0-9a-f]{4}$/) })
    expect(nameOf('a')).toEqual(nameOf('a'))
    expect(nameOf('a')).not.toEqual(nameOf('b'))
  })
  it.each(['{{ .Hostname }}', '{{ trunc x .MachineID }}', 'a {{ b', '}}', '{{ .constructor }}'])(
    'refuses %s',
    (template) => {
      expect(renderTemplate(template, values).kind).toBe('error')
    },
  )
})

describe('editDistance', () => {
  it('is a distance', () => {
    const word = fc.string({ maxLength: 12 })
    fc.assert(
      fc.property(word, word, (a, b) => {
        expect(editDistance(a, b)).toBe(editDistance(b, a))
        expect(editDistance(a, b) === 0).toBe(a === b)
        expect(editDistance(a, b)).toBeLessThanOrEqual(Math.max(a.length, b.length))
      }),
    )
  })
  it('counts a swap as one edit, and suggests nothing far off', () => {
    expect(editDistance('token', 'tokne')).toBe(1)
    expect(closest('zzzz', ['token', 'zone'])).toBeUndefined()
    expect(closest('x'.repeat(1_000_000), ['token'])).toBeUndefined()
  })
})

describe('parseK3sArguments', () => {
  it('reads flags as a shell and k3s do', () => {
    const { flags, problems } = parseK3sArguments([
      '--a',
      '--b=c=d',
      '--e f',
      '--g',
      'h',
      "--i='j k'",
      '--b',
      'l',
      '--m',
    ])
    expect(problems).toEqual([])
    expect(Object.fromEntries(flags.map(({ name, values }) => [name, values]))).toEqual({
      a: ['true'],
      b: ['c=d', 'l'],
      e: ['f'],
      g: ['h'],
      i: ['j k'],
      m: ['true'],
    })
  })
  it('names what it cannot read', () => {
    expect(parseK3sArguments(['--a=b stray', '-v']).problems.map(({ index }) => index)).toEqual([0, 1])
  })
})

describe('durations', () => {
  it('come back as they went', () => {
    fc.assert(
      fc.property(fc.integer({ min: 0, max: 86_400_000 }), (ms) => durationMs(formatDuration(ms)) === ms),
    )
    expect(formatDuration(0)).toBe('0s')
  })
})

describe('peerMultiaddr', () => {
  it.each([
    '',
    '/ip4/1.2.3/tcp/1',
    '/ip4/1.2.3.4/udp/1',
    'a:0',
    'a:65536',
    '[1.2.3.4]:1',
    'a b',
    '1.2.3',
    '-a',
    '/dns4/a/tcp/1/x',
  ])('refuses %j', (text) => {
    expect(peerMultiaddr(text, 1)).toBeUndefined()
  })
})

describe('configSchema', () => {
  it('has an identity and is strict', () => {
    expect(configSchema()).toMatchObject({
      $id: 'urn:muster:config:v1',
      type: 'object',
      additionalProperties: false,
      properties: {
        muster: { additionalProperties: false, properties: { control_plane: { maximum: 7, default: 3 } } },
      },
    })
  })
})

describe('formatDiagnostic', () => {
  const diagnostic: Diagnostic = {
    severity: 'error',
    file: 'a.yaml',
    line: 12,
    column: 4,
    path: 'muster.x',
    message: 'is wrong',
    suggestion: 'Write `y`.',
    excerpt: '\t  x: z',
  }
  it('puts a caret under the place, tabs kept', () => {
    expect(formatDiagnostic(diagnostic, { colour: false })).toBe(
      'a.yaml:12:4: error: muster.x: is wrong\n  12 | \t  x: z\n     | \t  ^\n  help: Write `y`.',
    )
  })
  it('colours on demand', () => {
    expect(formatDiagnostic(diagnostic, { colour: true })).toContain('\u001b[31merror:')
  })
})

describe('any text', () => {
  it.each(['toString', 'constructor', 'valueOf'])('may have the key %s', (key) => {
    for (const text of [`${key}: 1`, `muster: {${key}: 1}`, `stages: {boot: [{${key}: 1}]}`])
      expect(
        readConfig([{ path: 'a', text }])
          .diagnostics.map(({ path }) => path)
          .join(),
      ).toContain(key)
  })

  it('is read or refused, never thrown over', () => {
    const line = fc.tuple(
      fc.constantFrom('muster:', '  token:', '  bootstrap:', 'p2p:', '- ', '&a', '*a', '{', '[', '? '),
      fc.string({ maxLength: 8 }),
    )
    fc.assert(
      fc.property(fc.array(line, { maxLength: 8 }), (lines) => {
        const text = lines.map(([key, value]) => `${key} ${value}`).join('\n')
        const { config, diagnostics } = readConfig([{ path: 'a', text }])
        expect(config === undefined).toBe(diagnostics.some(({ severity }) => severity === 'error'))
      }),
    )
  })
})

it('refuses what other nodes could not read', () => {
  const names = Array.from({ length: 65 }, (_, index) => `n${index}`).join(', ')
  const text = `muster: {zone: ${'z'.repeat(64)}, k3s: {tls_san: [${names}]}}`
  const { diagnostics } = readConfig([{ path: '1.yaml', text }])
  expect(diagnostics.map(({ severity, path }) => `${severity} ${path}`)).toEqual([
    'error muster.zone',
    'error muster.k3s.tls_san',
  ])
})

it('goes by the usual places on a machine of ours, where no others persist or are looked at', () => {
  const text = 'muster: {state_directory: /data/muster, socket: /run/m.sock}'
  const on = (reader: 'agent' | 'machine') => readConfig([{ path: '1.yaml', text }], reader)
  expect(on('agent').config).toMatchObject({ stateDirectory: '/data/muster', socket: '/run/m.sock' })
  expect(on('machine').config).toMatchObject({
    stateDirectory: '/var/lib/muster',
    socket: '/run/muster/agent.sock',
  })
  expect(on('machine').diagnostics.map(({ severity }) => severity)).toEqual(['warning', 'warning'])
})
