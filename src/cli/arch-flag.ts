import { join } from 'node:path'
import {
  allArchitectures,
  type Architecture,
  architectureNamed,
  architectures,
} from '../system/architectures.ts'
import type { Flag, Invocation } from './command.ts'

/** `--arch`, with what applies without it. */
export function archFlag(otherwise: string): { readonly arch: Flag } {
  const choices = allArchitectures.map((each) => architectures[each].name)
  return { arch: { type: 'string', value: 'ARCH', choices, summary: `architecture (default: ${otherwise})` } }
}

export function archOf({ flags }: Invocation): Architecture | undefined {
  return architectureNamed(flags.text('arch'))
}

/** Where a build writes by default. Each architecture has its own directory, because a site may need both images. */
export function imageDirectory(architecture: Architecture = 'x86_64', site?: Invocation['site']): string {
  const top = site?.path('output') ?? '.cache/image'
  return architecture === 'x86_64' ? top : join(top, architectures[architecture].name)
}
