// Proves that every command has a manual page with all that its help says.
import { describe, expect, it } from 'vitest'
import { manualPages } from '../../scripts/package/manual-pages.ts'
import { flagsOf } from '../../src/cli/arguments.ts'
import { commands, sections } from '../../src/cli/commands.ts'

const pages = manualPages(sections, '1.2.3')

/** The text as roff prints it. */
function plain(page: string): string {
  return page
    .replaceAll(/^\.\w+ ?/gm, '')
    .replaceAll(/\\\[u(\w+)\]/g, (_, code: string) => String.fromCodePoint(Number.parseInt(code, 16)))
    .replaceAll(/\\([-e&])/g, (_, sign: string) => ({ '-': '-', e: '\\' })[sign] ?? '')
}

describe('manual pages', () => {
  it('list every command that is not hidden', () => {
    const overview = plain(pages.get('muster') ?? '')
    for (const { path, summary, hidden = false } of commands) {
      expect(overview.includes(`muster ${path.join(' ')}`), summary).toBe(!hidden)
      expect(overview.includes(summary), summary).toBe(!hidden)
    }
  })

  it.each(commands.map((command) => [command.path.join(' '), command] as const))('%s', (path, command) => {
    const page = pages.get(`muster-${path.replaceAll(' ', '-')}`) ?? ''
    for (const name of Object.keys(flagsOf(command))) expect(plain(page)).toContain(`--${name}`)
    for (const text of [command.description ?? '', ...command.examples]) expect(plain(page)).toContain(text)
    // Every request is one that is meant.
    const requests = new Set([...page.matchAll(/^[.'](\w*)/gm)].map(([, request]) => request))
    expect([...requests].filter((request) => !/^(TH|SH|SS|TP|B|BR|I|PP|nf|fi)$/.test(request ?? ''))).toEqual(
      [],
    )
  })
})
