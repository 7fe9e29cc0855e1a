import { readFileSync } from 'node:fs'

/** How a page calls muster: installed, or in a checkout. */
const call = /^(?:muster|npm run -s muster --|npm run (image) --) (.*)$/

/** The command lines of muster in the code blocks of a page, or of one of its sections, as words. */
export function commandsOfPage(path: string, heading?: string): readonly (readonly string[])[] {
  const whole = readFileSync(new URL(`../../${path}`, import.meta.url), 'utf8')
  const page =
    heading === undefined
      ? whole
      : (whole.split(/^## /m).find((part) => part.startsWith(`${heading}\n`)) ?? '')
  const blocks = [...page.matchAll(/^ *```\w*\n(.*?)^ *```$/gms)].map(([, text = '']) => text)
  return blocks
    .flatMap((block) => block.split('\n'))
    .flatMap((line) => {
      const [, script, words] = call.exec(line.trim()) ?? []
      if (words === undefined) return []
      const [own = ''] = words.split(/ (?:>|\||\|\||&&) /)
      return [[...(script === undefined ? [] : ['image', 'build']), ...own.split(' ')]]
    })
}
