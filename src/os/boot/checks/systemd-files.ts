import type { RuleViolation } from '../../../config/index.ts'
import { closest } from '../../../config/index.ts'
import { errorIn, linesOf, warningIn } from './site.ts'
import type { Site, SiteFile } from './site.ts'

// Units and other files in systemd's syntax (systemd.syntax(7)). systemd skips what it cannot read, and only logs it.

/** One `Key=value` line. */
export interface Assignment {
  readonly line: number
  readonly section: string
  readonly key: string
  readonly value: string
}

/**
 * Reads a file in systemd's syntax.
 * @param sections known names, for finding misspelled ones
 */
export function readIni(
  file: SiteFile,
  sections: readonly string[],
): { readonly assignments: readonly Assignment[]; readonly faults: readonly RuleViolation[] } {
  const assignments: Assignment[] = []
  const faults: RuleViolation[] = []
  let section = file.appends ? '' : undefined
  for (const { line, text } of linesOf(file)) {
    if (text.startsWith('[')) {
      section = /^\[(.*)\]$/.exec(text)?.[1]
      if (section === undefined)
        return {
          assignments: [],
          faults: [errorIn(file, line, 'a section header must end in `]`: systemd would refuse the file')],
        }
      const meant = sections.includes(section) ? undefined : closest(section, sections)
      if (meant !== undefined)
        faults.push(
          errorIn(file, line, `systemd would ignore the section [${section}]`, `Did you mean [${meant}]?`),
        )
      continue
    }
    const [, key, value = ''] = /^([^=\s]+)\s*=\s*(.*)$/.exec(text) ?? []
    if (key === undefined)
      faults.push(
        warningIn(
          file,
          line,
          'systemd ignores this line',
          'Write `Key=value`. A line that continues on the next ends in a backslash.',
        ),
      )
    else if (section !== undefined) assignments.push({ line, section, key, value })
    else
      return {
        assignments: [],
        faults: [
          errorIn(
            file,
            line,
            'systemd ignores settings outside a section',
            `Begin with a section header, such as [${sections[0]}].`,
          ),
        ],
      }
  }
  return { assignments, faults }
}

const unitSections = [
  'Service',
  'Unit',
  'Install',
  'Timer',
  'Socket',
  'Mount',
  'Automount',
  'Swap',
  'Path',
  'Slice',
]

const daemonSections: Readonly<Record<string, string>> = {
  journald: 'Journal',
  logind: 'Login',
  resolved: 'Resolve',
  system: 'Manager',
  timesyncd: 'Time',
}

/** Checks units, their drop-ins, and the settings of systemd's daemons. */
export function checkSystemdFiles(site: Site): readonly RuleViolation[] {
  return site.files.flatMap((file) => {
    const daemon = /^\/etc\/systemd\/(journald|logind|resolved|system|timesyncd)\.conf(\.d\/.*\.conf)?$/.exec(
      file.path,
    )?.[1]
    if (daemon !== undefined) return readIni(file, [daemonSections[daemon]!]).faults
    const [, unit, dropIn] =
      /^\/etc\/systemd\/system\/([^/]+\.(?:service|timer|socket|mount|automount|swap|path|slice|target))(\.d\/.*\.conf)?$/.exec(
        file.path,
      ) ?? []
    if (unit === undefined) return []
    const { assignments, faults: syntax } = readIni(file, unitSections)
    if (syntax.length > 0) return syntax
    return dropIn === undefined ? checkUnit(file, unit, assignments) : checkDropIn(file, unit, assignments)
  })
}

function checkUnit(
  file: SiteFile,
  unit: string,
  assignments: readonly Assignment[],
): readonly RuleViolation[] {
  const valueOf = (name: string): Assignment | undefined => assignments.findLast(({ key }) => key === name)
  // An empty file masks the unit.
  if (assignments.length === 0 || file.appends) return []
  if (unit.endsWith('.service') && !['ExecStart', 'ExecStop', 'SuccessAction'].some((key) => valueOf(key)))
    return [
      errorIn(
        file,
        undefined,
        'systemd refuses a service without `ExecStart=`',
        `To change an existing service, write ${file.path}.d/60-site.conf.`,
      ),
    ]
  const where = unit.endsWith('.mount') ? valueOf('Where') : undefined
  const name =
    where &&
    `${where.value
      .replaceAll(/^\/|\/$/g, '')
      .replaceAll('-', String.raw`\x2d`)
      .replaceAll('/', '-')}.mount`
  if (where !== undefined && /^[\w/-]+$/.test(where.value) && name !== unit)
    return [
      errorIn(
        file,
        where.line,
        'systemd refuses a mount unit that is not named after its mount point',
        `Name the file ${name}.`,
      ),
    ]
  return []
}

function checkDropIn(
  file: SiteFile,
  unit: string,
  assignments: readonly Assignment[],
): readonly RuleViolation[] {
  const start = assignments.find(({ key }) => key === 'ExecStart')
  if (start === undefined || !/^k3s(-agent)?\.service$/.test(unit)) return []
  const suggestion = 'Use `muster.k3s.server_args` or `agent_args`.'
  return start.value === ''
    ? [
        warningIn(
          file,
          start.line,
          "this replaces muster's command line for k3s, which names the token files",
          suggestion,
        ),
      ]
    : [errorIn(file, start.line, 'systemd refuses a second `ExecStart=`: k3s would not start', suggestion)]
}
