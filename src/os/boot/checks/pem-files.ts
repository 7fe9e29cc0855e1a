import type { RuleViolation } from '../../../config/index.ts'
import { type SiteFile, warningIn } from './site.ts'

const wholeBlock = /^-----BEGIN [A-Z\d ]+-----[ \r]*\n(?:(?!-----)[^\\])+^-----END [A-Z\d ]+-----[ \r]*$/gm

/** Checks a file with certificates or keys. OpenSSL and Go skip a block whose lines are joined or indented. */
export function checkPemFile(file: SiteFile): readonly RuleViolation[] {
  const { path, text, appends } = file
  if (text === undefined || appends || !/\.(crt|cert|pem|key)$/.test(path)) return []
  const begun = text.split('-BEGIN ').length - 1
  const suggestion = 'Paste the whole PEM text below `content: |`, with all lines indented alike.'
  if (begun > (text.match(wholeBlock)?.length ?? 0))
    return [
      warningIn(
        file,
        1,
        'a certificate or key is truncated, indented, or has lost its line breaks',
        suggestion,
      ),
    ]
  return begun === 0 && path.startsWith('/usr/local/share/ca-certificates/')
    ? [warningIn(file, 1, 'is not a certificate in PEM, so the system will not trust it', suggestion)]
    : []
}
