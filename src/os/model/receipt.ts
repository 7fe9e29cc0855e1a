import { parseJson } from '../../core/model/json.ts'

// install.json: what a machine was installed from. Written once, with everything else of the installation.

export interface InstallReceipt {
  readonly format: 1
  readonly version: string
  readonly imageId: string
  readonly epoch: number
  readonly diskId: string
  readonly installer: string
  /** Tells machines apart before they have a key: SHA-256 over machine id and disk id, 16 hex digits. */
  readonly fingerprint: string
  /** SHA-256 of the configuration that was installed, 64 hex digits. Undefined: an older version installed it. */
  readonly configDigest: string | undefined
  /** Of the data. Left out: ext4. */
  readonly fileSystem?: 'xfs'
}

/** What makes two installations the same one: the image and the configuration. */
export interface InstallOrigin {
  /** Undefined: the configuration names the image, by a tag that may have moved since. */
  readonly imageId: string | undefined
  readonly configDigest: string
}

/** Text of the file. */
export function encodeReceipt(receipt: InstallReceipt): string {
  return `${JSON.stringify(receipt, undefined, 2)}\n`
}

/** Reads a file that any version so far has written. Undefined if it is damaged. */
export function parseReceipt(text: string): InstallReceipt | undefined {
  const value = parseJson(text)
  if (typeof value !== 'object' || value === null) return undefined
  const { format, version, imageId, epoch, diskId, installer, fingerprint, configDigest } = value as Partial<
    Record<keyof InstallReceipt, unknown>
  >
  if (format !== 1 || typeof epoch !== 'number') return undefined
  if (typeof version !== 'string' || typeof imageId !== 'string' || typeof diskId !== 'string')
    return undefined
  if (typeof installer !== 'string' || typeof fingerprint !== 'string') return undefined
  const digest = typeof configDigest === 'string' ? configDigest : undefined
  const receipt: InstallReceipt = {
    format,
    version,
    imageId,
    epoch,
    diskId,
    installer,
    fingerprint,
    configDigest: digest,
  }
  return 'fileSystem' in value && value.fileSystem === 'xfs' ? { ...receipt, fileSystem: 'xfs' } : receipt
}

/** Whether an installation is what this install media would make again. */
export function isFrom(receipt: InstallReceipt | undefined, origin: InstallOrigin): boolean {
  if (receipt?.configDigest !== origin.configDigest) return false
  return origin.imageId === undefined || receipt.imageId === origin.imageId
}
