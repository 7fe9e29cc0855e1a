import { fieldsOf, textOf } from '../../core/model/json.ts'
import { kernelWords } from './kernel-words.ts'

// Kairos' `install.grub_options`. muster has no GRUB: the kernel command line is part of the signed image.

type Install = Readonly<Record<string, unknown>> | undefined

/** The options that become kernel arguments, in their order on the command line. */
export const commandLineOptions: readonly string[] = ['extra_cmdline', 'extra_active_cmdline']

/** The kernel arguments that a configuration requires of its image. */
export function wantedArguments(install: Install): readonly string[] {
  const options = fieldsOf(install?.['grub_options'])
  return commandLineOptions.flatMap((key) => kernelWords(textOf(options[key]) ?? ''))
}

/** Names the wanted arguments that are not on a command line, without their values; undefined if it has them all. */
export function argumentsFault(wanted: readonly string[], commandLine: string): string | undefined {
  const present = kernelWords(commandLine)
  const names = wanted.filter((word) => !present.includes(word)).map((word) => word.replace(/=.*/, '=…'))
  if (names.length === 0) return undefined
  return `install.grub_options has kernel arguments that the image lacks (${names.join(' ')})`
}
