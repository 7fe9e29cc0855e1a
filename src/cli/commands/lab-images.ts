import type { LabFault } from '../../lab/machine/lab-image.ts'
import { versionPattern } from '../../os/model/entry-name.ts'
import { rootOf } from '../agent-access.ts'
import { usage, wholeNumber } from '../arguments.ts'
import type { Command, Invocation } from '../command.ts'
import { rootFlag } from '../command.ts'

/** Commands for labs whose hosts run images, to try upgrades. */
export const labImageCommands: readonly Command[] = [
  {
    path: ['lab', 'image'],
    summary: 'Create a small test image for lab hosts to boot or upgrade to',
    description: `It works like a real image, but hosts always run the lab's own muster, so the image only carries a
version and optional faults. FAULT is \`panic\` or \`hang\` (of the kernel), \`no-network\` (a missing driver),
\`no-k3s\` (k3s exits immediately) or \`no-pods\` (pods have no network).
\`FAULT:2\` affects only the second host that boots the image.`,
    positionals: [{ name: 'DIR' }],
    flags: {
      version: { type: 'string', value: 'VERSION', summary: 'image version (default: the directory name)' },
      fault: { type: 'string', value: 'FAULT', multiple: true, summary: 'a fault to inject' },
    },
    examples: [
      'muster lab image 1.1.0',
      'muster lab image 1.2.0 --fault hang',
      'muster lab image bad --version 1.3.0 --fault panic:2',
    ],
    run: makeImage,
  },
  {
    path: ['lab', 'boot'],
    summary: 'Select the image that a lab host boots, like a boot loader (called by the host)',
    flags: { ...rootFlag, os: { type: 'boolean', summary: 'also mount its root, like the initrd' } },
    examples: ['muster lab boot --root DIR'],
    run: async (invocation) => {
      if (invocation.flags.isSet('os'))
        return (await import('../../lab/os/disk.ts')).mountNextImage(rootOf(invocation))
      const { startNextImage } = await import('../../lab/machine/boot.ts')
      const { version, fault } = startNextImage(rootOf(invocation))
      invocation.terminal.stderr.write(`starting version ${version}\n`)
      invocation.terminal.stdout.write(`${fault}\n`)
    },
  },
]

async function makeImage({ words, flags, terminal }: Invocation): Promise<void> {
  const { basename, resolve } = await import('node:path')
  const { isEmptyDirectory, labFaults, writeLabImage } = await import('../../lab/machine/lab-image.ts')
  const directory = resolve(words[0] ?? '')
  const version = flags.text('version') ?? basename(directory)
  if (!versionPattern.test(version))
    throw usage(`--version ${version}: use letters, digits, dots and hyphens`)
  const faults = flags.texts('fault').map((text) => {
    const [fault = '', place = '0'] = text.split(':')
    if (!(fault in labFaults)) throw usage(`--fault ${text}: use one of ${Object.keys(labFaults).join(', ')}`)
    return [wholeNumber('fault', place, 0, 1_000), fault as LabFault] as const
  })
  if (!isEmptyDirectory(directory)) throw usage(`${directory} is not empty: use a new directory`)
  writeLabImage(directory, { version, faults: Object.fromEntries(faults) })
  terminal.stderr.write(`version ${version} is in dir:${directory}\n`)
}
