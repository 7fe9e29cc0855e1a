import { copyFileSync, constants, fchmodSync, fsyncSync, writeSync } from 'node:fs'
import { imageFiles, mediaConfigBytes } from '../model/layout.ts'
import { MusterError } from '../../errors/index.ts'
import { openFile } from '../../system/disposable.ts'
import { replaceFileSync } from '../../system/files.ts'
import { countField } from '../../system/installed-count.ts'
import { configFor, fileOf, openMedia, paddedConfig } from './media.ts'

/**
 * Puts a cloud-config into a finished ISO by overwriting the file of fixed size that holds it. The caller has checked
 * the configuration. With another `output`, the ISO does not change, and the copy gets its name when it is complete.
 * Throws ERR_IMAGE_UNKNOWN, ERR_IMAGE_CONFIG_SIZE.
 * @param prepare changes the ISO, or its copy, first
 */
export function injectConfig(
  iso: string,
  config: string,
  output: string = iso,
  prepare?: (iso: string) => unknown,
): void {
  const medium = openMedia(iso)
  if (medium.form !== 'iso')
    throw new MusterError('ERR_IMAGE_UNKNOWN', { path: iso, detail: 'it is a directory' })
  const place = fileOf(medium, imageFiles.config)
  if (place.bytes !== mediaConfigBytes) {
    const detail = `${imageFiles.config} has ${place.bytes} bytes instead of ${mediaConfigBytes}`
    throw new MusterError('ERR_IMAGE_UNKNOWN', { path: iso, detail })
  }
  const bytes = paddedConfig(configFor(medium, config), mediaConfigBytes)
  if (output === iso) {
    prepare?.(iso)
    writeConfig(iso, bytes, place.offset)
    return
  }
  replaceFileSync(output, (part) => {
    copyFileSync(iso, part, constants.COPYFILE_FICLONE)
    prepare?.(part)
    writeConfig(part, bytes, place.offset)
  })
}

function writeConfig(path: string, bytes: Buffer, offset: number): void {
  using descriptor = openFile(path, 'r+')
  // From now on the file may contain a token.
  fchmodSync(descriptor.fd, 0o600)
  writeAll(descriptor.fd, bytes, offset)
  // No machine has this configuration yet.
  writeAll(descriptor.fd, Buffer.alloc(countField.bytes, ' '), countField.offset)
  fsyncSync(descriptor.fd)
}

export function writeAll(descriptor: number, bytes: Uint8Array, offset: number): void {
  for (let done = 0; done < bytes.length;)
    done += writeSync(descriptor, bytes, done, bytes.length - done, offset + done)
}
