/**
 * Quotes a word for sh, bash, zsh, fish and tcsh. Inside single quotes, fish reads backslashes and tcsh reads `!`, so both
 * are escaped outside of them. zsh expands a leading `=`. tcsh cannot take a line break.
 */
export function shellWord(word: string): string {
  if (/^[\w./:@+-][\w./:=@%+-]*$/.test(word)) return word
  return (
    word.replaceAll(/[\\'!]|[^\\'!]+/g, (part) => (/^[\\'!]/.test(part) ? `\\${part}` : `'${part}'`)) || "''"
  )
}
