import { readFileSync } from 'node:fs'
import { errorCatalogue, type ErrorCode, type ExitCode } from '../../src/errors/index.ts'

/** For errors whose message says too little without its details. */
const meanings: Partial<Record<ErrorCode, string>> = {
  ERR_ALERTS_TEST: 'A node could not call the webhook or the heartbeat URL.',
  ERR_APP_FAILED: 'The site refused a release of an application, or the release did not become healthy.',
  ERR_APP_RELEASE: 'A release of an application cannot be used.',
  ERR_BACKUP_DAMAGED: 'A backup is damaged.',
  ERR_BACKUP_TRUNCATED: 'A backup is incomplete.',
  ERR_BACKUP_UNTRUSTED: 'A backup cannot be trusted.',
  ERR_BACKUP_WRITE: 'A backup cannot be written to its file.',
  ERR_CONFIG_UNREADABLE: 'A configuration file cannot be read.',
  ERR_FILE_ACCESS: 'A file or directory cannot be read or written.',
  ERR_KUBECONFIG: 'The site cannot be added to your kubeconfig.',
  ERR_NOT_READY: 'Something that the command needs, such as the Kubernetes API, is not ready.',
  ERR_RECOVERY_REFUSED: 'A command that recovers the cluster was refused, and nothing was changed.',
  ERR_SITE_FOLDER: 'A file of the site folder cannot be used.',
  ERR_SITE_NOT_FOUND: 'No machine of the site has answered your computer.',
  ERR_USAGE: 'The command line has a mistake, such as an unknown flag or a missing argument.',
}

/** docs/reference/errors.md, from the catalogue of coded errors. */
export function errorsPage(): string {
  const guide = readFileSync(new URL('../../docs/guides/troubleshooting.md', import.meta.url), 'utf8')
  const sections = Object.entries(errorCatalogue)
    .toSorted(([a], [b]) => (a < b ? -1 : 1))
    .flatMap(([code, { message, hint, exitCode }]) => [
      `## ${code}`,
      meanings[code as ErrorCode] ?? readable(message.replace(/:\s*\{detail\}\.?$/, '.')),
      `What to do: ${readable(hint)}${exitText(exitCode)}`,
      ...troubleshootingLinks(guide, code),
    ])
  const paragraphs = [
    '# Errors',
    '<!-- Generated from src/errors/index.ts and the codes in docs/guides/troubleshooting.md by `npm run docs`. -->',
    `Every muster error has a code that is stable across versions. The message that you got also names the cause, and
fills in the words that are in capitals here, such as NAME. If the advice here does not help, see [Troubleshooting](../guides/troubleshooting.md).`,
    `Exit codes: 0 ok, 1 failed, 2 usage, 3 pending, not ready or timed out, 4 invalid configuration.
Errors exit with 1 unless noted otherwise.`,
    ...sections,
  ]
  return `${paragraphs.join('\n\n')}\n`
}

/** Writes placeholders as the help of a command does, and links the pages that a text names. */
function readable(template: string): string {
  return template
    .replaceAll(/(?<=^|\. )\{(?:hint|remedy)\}\.?/g, 'Follow the advice in the message.')
    .replaceAll('{remedy}', 'follow the advice in the message')
    .replaceAll(/\{(\w+)\}/g, (_, name: string) => name.toUpperCase())
    .replaceAll(/\bdocs\/([\w/-]+\.md)/g, '[$1](../$1)')
}

/** A paragraph for each section of the guide that mentions the code. */
function troubleshootingLinks(guide: string, code: string): readonly string[] {
  return guide
    .split(/^#{2,3} /m)
    .slice(1)
    .filter((section) => section.includes(`\`${code}\``))
    .map((section) => {
      const [heading = ''] = section.split('\n', 1)
      const anchor = heading
        .toLowerCase()
        .replaceAll(/[^\w -]/g, '')
        .replaceAll(' ', '-')
      return `Troubleshooting: [${heading}](../guides/troubleshooting.md#${anchor})`
    })
}

/** Most errors have exit code 1, which the introduction says once. */
function exitText(exitCode: ExitCode): string {
  return exitCode === 1 ? '' : ` Exit code: ${exitCode}.`
}
