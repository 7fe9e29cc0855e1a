import { mkdirSync, readFileSync, rmSync, statSync, utimesSync, writeFileSync, writeSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { basename, dirname, join } from 'node:path'
import { openFile, scratchDirectory } from '../../../system/disposable.ts'
import { espPaths, loaderPaths, imageFiles } from '../../model/layout.ts'
import { biosNotice } from '../bios-notice.ts'
import { runProgram } from '../run.ts'
import { efiArchitecture } from '../pe.ts'

/** What the install media boots. */
export interface LoaderFiles {
  /** systemd-boot. */
  readonly loader: string
  /** The unified kernel image of the live system. */
  readonly live: string
  /** Signed lists of keys for a firmware in setup mode, by their file names. */
  readonly enrolment?: ReadonlyMap<string, Buffer> | undefined
}

/** The live entry on the install media's own EFI system partition. */
const liveEntry = `${espPaths.entries}/muster-live.efi`

const loaderConfig = 'timeout 0\nconsole-mode keep\neditor no\n'

/** Only in setup mode. On real hardware, the loader first waits 15 seconds for a key press that cancels it. */
const enrolmentConfig = 'secure-boot-enroll force\n'

/**
 * Writes an EFI system partition (FAT) that boots the live system. Made with mtools: nothing is mounted. Throws
 * ERR_IMAGE_COMMAND.
 */
export async function makeEsp(
  files: LoaderFiles,
  output: string,
  options: { readonly epochSeconds: number; readonly volumeId: string },
): Promise<void> {
  using config = scratchDirectory(join(tmpdir(), 'muster-esp-'))
  const lists = [...(files.enrolment ?? [])]
  writeFileSync(join(config.path, 'loader.conf'), loaderConfig + (lists.length > 0 ? enrolmentConfig : ''))
  for (const [name, content] of lists) writeFileSync(join(config.path, name), content)
  const placed: readonly (readonly [from: string, to: string])[] = [
    ...loaderPaths(efiArchitecture(readFileSync(files.loader)) ?? 'x86_64').map(
      (path) => [files.loader, path] as const,
    ),
    [join(config.path, 'loader.conf'), espPaths.loaderConfig],
    [files.live, liveEntry],
    ...lists.map(([name]) => [join(config.path, name), `${espPaths.enrolment}/${name}`] as const),
  ]
  const bytes = placed.reduce((total, [from]) => total + statSync(from).size, 0)
  // FAT32 has at least 65 525 clusters; the tables, directories and cluster ends need some room as well.
  const megabytes = Math.max(40, Math.ceil(bytes / 1_048_576) + 6)
  rmSync(output, { force: true })
  await runProgram([
    ...[
      'mkfs.vfat',
      '--invariant',
      '-F',
      '32',
      '-S',
      '512',
      '-s',
      '1',
      '-n',
      'MUSTERLIVE',
      '-i',
      options.volumeId,
    ],
    ...['-C', output, String(megabytes * 1_024)],
  ])
  const environment = { SOURCE_DATE_EPOCH: String(options.epochSeconds), MTOOLS_SKIP_CHECK: '1' }
  const directories = new Set(
    placed.flatMap(([, to]) => {
      const parts = to.split('/').slice(0, -1)
      return parts.map((_, index) => parts.slice(0, index + 1).join('/'))
    }),
  )
  await runProgram(['mmd', '-i', output, ...[...directories].map((path) => `::/${path}`)], { environment })
  for (const [from, to] of placed)
    await runProgram(['mcopy', '-i', output, from, `::/${to}`], { environment })
}

/**
 * Writes the ISO: the files in the directory `muster/`, and behind them the EFI system partition. That is an appended
 * GPT partition which El Torito names as well, so that the ISO boots as a disc and as a disk. The same files give the
 * same bytes. Only root can read the files on it. Throws ERR_IMAGE_COMMAND.
 * @param options.mode permissions of the ISO itself: if it contains a token, only its owner may read it
 */
export async function makeIso(
  files: readonly string[],
  esp: string,
  output: string,
  options: { readonly epochSeconds: number; readonly volume: string; readonly mode: number },
): Promise<void> {
  rmSync(output, { force: true })
  writeFileSync(output, '', { mode: options.mode })
  const notice = join(dirname(esp), 'bios.img')
  writeFileSync(notice, Buffer.concat([biosNotice], 2_048).fill('55aa', 510, 512, 'hex'))
  // The directory in the ISO gets the time of the files' own directory, which changes with each build.
  for (const path of new Set([...files, notice].flatMap((file) => [file, dirname(file)]))) {
    utimesSync(path, options.epochSeconds, options.epochSeconds)
  }
  const date = new Date(options.epochSeconds * 1_000).toISOString().replaceAll(/\D/g, '').slice(0, 16)
  await runProgram(
    [
      ...['xorriso', '-as', 'mkisofs', '-quiet', '-o', output, '-V', options.volume, '-iso-level', '3'],
      ...['-R', '-uid', '0', '-gid', '0', '-file-mode', '0400', '-dir-mode', '0555'],
      ...[
        `--modification-date=${date}`,
        '--set_all_file_dates',
        'set_to_mtime',
        '--gpt_disk_guid',
        'modification-date',
      ],
      ...['-partition_offset', '16', '-append_partition', '2', '0xef', esp, '-appended_part_as_gpt'],
      ...['-b', basename(notice), '-no-emul-boot', '-boot-load-size', '4'],
      ...['-eltorito-alt-boot', '-e', '--interval:appended_partition_2:all::', '-no-emul-boot'],
      '-graft-points',
      `${basename(notice)}=${notice}`,
      ...files.map((file) => `${imageFiles.directory}/${basename(file)}=${file}`),
    ],
    { environment: { SOURCE_DATE_EPOCH: String(options.epochSeconds) } },
  )
  // From a USB stick, a BIOS starts the first sector.
  using iso = openFile(output, 'r+')
  writeSync(iso.fd, biosNotice, 0, biosNotice.length, 0)
}

/** Creates an empty directory, and removes what was at this path. */
export function emptyDirectory(path: string): void {
  rmSync(path, { recursive: true, force: true })
  mkdirSync(path, { recursive: true })
}
