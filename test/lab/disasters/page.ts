import { commandsOfPage } from '../../support/page-commands.ts'

/** The commands of a section of docs/guides/recovery.md, with other words in place of its examples. */
export function commandsOf(
  heading: string,
  words: Readonly<Record<string, string>> = {},
): readonly (readonly string[])[] {
  const replaced = (word: string): string =>
    word
      .split(',')
      .map((part) => words[part] ?? part)
      .join(',')
  // The page is written for a site folder, which supplies the key.
  return commandsOfPage('docs/guides/recovery.md', heading).map((command) => [
    ...command.map(replaced),
    ...(command[0] !== 'backup' || command[1] === 'config' ? ['--operator-key', 'muster-operator.key'] : []),
  ])
}
