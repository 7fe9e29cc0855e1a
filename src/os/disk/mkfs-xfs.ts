import type { RunProgram } from '../../core/ports.ts'

/** Features that Linux 5.15 lacks, each with its option. A mkfs.xfs that knows one may enable it by default. */
const laterFeatures = { nrext64: '-i', exchange: '-i', parent: '-n', metadir: '-m' } as const

/**
 * The command that makes an XFS with reflinks, which Linux 5.15 can mount. The caller appends the device. xfsprogs ships a
 * profile for that kernel, but Debian 12's does not parse.
 */
export async function mkfsXfsCommand(run: RunProgram, label: string): Promise<readonly string[]> {
  // Without a device, it prints all the options that it has.
  const { stderr: usage } = await run(['mkfs.xfs'])
  return [
    // `-K` skips the discard, which a loop device may turn into writing zeroes. Sectors of 4096 bytes suit every disk.
    ...['mkfs.xfs', '-q', '-f', '-K', '-s', 'size=4096', '-L', label.slice(0, labelLengthMax)],
    ...['-m', 'crc=1,reflink=1,bigtime=1,rmapbt=0'],
    ...Object.entries(laterFeatures).flatMap(([name, option]) =>
      usage.includes(`${name}=`) ? [option, `${name}=0`] : [],
    ),
  ]
}

const labelLengthMax = 12
