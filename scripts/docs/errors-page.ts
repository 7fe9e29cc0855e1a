import { errorCatalogue, type ExitCode } from '../../src/errors/index.ts'

/** docs/reference/errors.md, from the catalogue of coded errors. */
export function errorsPage(): string {
  const sections = Object.entries(errorCatalogue)
    .toSorted(([a], [b]) => (a < b ? -1 : 1))
    .map(([code, { message, hint, exitCode }]) =>
      [`## ${code}`, '', message, '', `What to do: ${hint}${exitText(exitCode)}`, ''].join('\n'),
    )
  return [
    '# Errors',
    '',
    '<!-- Generated from src/errors/index.ts by `npm run docs`. -->',
    '',
    'Every muster error has a code that is stable across versions. Names in braces are placeholders.',
    '',
    'Exit codes: 0 ok, 1 failed, 2 usage, 3 not ready or timed out, 4 invalid configuration.',
    'Errors exit with 1 unless noted otherwise.',
    '',
    ...sections,
  ].join('\n')
}

/** Most errors have exit code 1, which the introduction says once. */
function exitText(exitCode: ExitCode): string {
  return exitCode === 1 ? '' : ` Exit code: ${exitCode}.`
}
