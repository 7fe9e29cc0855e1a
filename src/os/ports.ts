// The ports of the operating system: disks, boot entries, images and the firmware. DiskTarget and BootEntries each have
// an acceptance suite in test/support/ports, which the real adapter and the fake both pass.

import type { MachineProtection } from '../core/model/protection.ts'
import type { RunProgram } from '../core/ports.ts'
import type { DiskFacts } from './model/disk-facts.ts'
import type { LoaderChoice, LoaderSettings } from './model/loader-settings.ts'
import type { BootedLoader } from './model/loader-upgrade.ts'
import type { VerifySignature } from './model/manifest.ts'

/** A part of a disk or a file, in bytes. */
export interface DiskRegion {
  readonly offset: number
  readonly bytes: number
}

/** What a disk is opened for. For a plain file, `claim` is the same as `write`. */
export type DiskMode =
  | 'read'
  /** While others use it: for the system that runs from this disk. */
  | 'write'
  /** For exclusive use: refused if the disk or a partition is mounted or held; until `close`, others are refused. */
  | 'claim'

/** An empty file system. */
export interface NewFileSystem {
  readonly type: 'ext4' | 'ext3' | 'ext2' | 'vfat' | 'xfs'
  readonly label: string
  /** Encrypts it with this key of a volume. The region is that behind the volume's header. */
  readonly key?: Uint8Array
  /** Writes files that are too large for memory, while it is mounted at this directory. */
  readonly fill?: ((directory: string) => Promise<void>) | undefined
}

/** Port: a whole disk, or a plain file in its place. Throws ERR_DISK if it fails or disappears. */
export interface DiskTarget {
  readonly path: string
  readonly sizeBytes: number
  readonly sectorBytes: number
  /** After `flush`, returns what is on the medium, not in a cache. */
  read(offset: number, bytes: number): Promise<Uint8Array>
  /** Resolves when the bytes are handed over. Until `flush`, they may be lost, torn or reordered with other writes. */
  write(offset: number, bytes: Uint8Array): Promise<void>
  /** Makes everything written so far durable. */
  flush(): Promise<void>
  /** Creates a file system, durable when this resolves. */
  makeFileSystem(region: DiskRegion, options: NewFileSystem): Promise<void>
  /** Reads a small text file from the ext4 of a region, without a mount; undefined if it is missing or empty. */
  readTextFile(region: DiskRegion, path: string): Promise<string | undefined>
  close(): Promise<void>
}

/** A file in the directory of boot entries. */
export interface EntryFile {
  readonly name: string
  readonly bytes: number
}

/**
 * Port: the directory of boot entries on the mounted ESP. FAT has no journal. A power loss before `sync`, and for a
 * rename even after it, may leave both names, an empty new file, or a file without its long name.
 */
export interface BootEntries {
  list(): Promise<readonly EntryFile[]>
  /** Free bytes of the file system. */
  freeBytes(): Promise<number>
  /** The file's bytes, at most `bytesMax` from its beginning or from `offset`. After `sync`, what is on the medium. */
  read(name: string, bytesMax?: number, offset?: number): Promise<Uint8Array>
  /** Creates or replaces a file. Throws ERR_ESP_FULL. */
  write(name: string, content: AsyncIterable<Uint8Array>): Promise<void>
  rename(from: string, to: string): Promise<void>
  remove(name: string): Promise<void>
  /** Makes all written files and changed names durable. */
  sync(): Promise<void>
}

/** Port: one small text that is replaced durably and as a whole, or not at all. */
export interface TextFile {
  /** Undefined if it was never written. */
  load(): Promise<string | undefined>
  save(text: string): Promise<void>
}

/** Port: the source of an image: a medium, a directory or an archive. */
export interface ImageSource {
  /** For messages. */
  readonly name: string
  /** Reads a whole small file; undefined if there is none. Throws ERR_IMAGE_SOURCE above the limit. */
  read(file: string, bytesMax: number): Promise<Uint8Array | undefined>
  /** Reads a file, or a part of it, as a stream. Throws ERR_IMAGE_SOURCE. */
  open(file: string, part?: DiskRegion): AsyncIterable<Uint8Array>
  close(): Promise<void>
}

/** A file or directory to put into a new file system. */
export interface NewFile {
  /** Relative; missing parent directories are created. */
  readonly path: string
  /** Permissions, if the file system has them. */
  readonly mode: number
  /** Undefined: a directory. */
  readonly content: (() => AsyncIterable<Uint8Array>) | undefined
}

/** The content of a new file system, ready to be written to a disk, without its free parts. */
export interface FileSystemImage {
  /** The chunks from beginning to end, the same at each call. */
  parts(): AsyncIterable<{ readonly offset: number; readonly bytes: Uint8Array }>
  close(): Promise<void>
}

/** Port: creates small file systems with content, in memory or in a temporary file. */
export interface FileSystemImages {
  build(options: {
    readonly type: 'ext4' | 'vfat'
    readonly bytes: number
    /** Logical sector size of the target disk: the kernel does not mount a file system with smaller units. */
    readonly sectorBytes: number
    readonly label: string
    readonly files: readonly NewFile[]
  }): Promise<FileSystemImage>
}

/** Port: the firmware's variables. Without them, results are false or undefined, and `writeCounter` throws. */
export interface Firmware {
  /**
   * Puts this disk's loader first in the boot order, or right behind the entry that `behind` names, and never before it
   * meanwhile. Removes older entries with the same label.
   */
  registerLoader(loader: {
    readonly disk: string
    readonly partition: number
    readonly path: string
    readonly label: string
    readonly behind?: string
  }): Promise<boolean>
  /** Makes the next boot start the entry with this label, once. */
  startNext(label: string): Promise<boolean>
  /** How often a medium handed the machine back to its disk. The firmware keeps it across reboots. */
  readCounter(): Promise<number | undefined>
  writeCounter(value: number): Promise<void>
  /** Whether this machine was installed, even if the disk is gone since. */
  wasInstalled(): Promise<boolean>
  /** Remembers that. Without variables it does nothing. */
  noteInstalled(isInstalled: boolean): Promise<void>
}

/** The firmware's lists for Secure Boot: its owner, who may update the lists, what may boot, and what may not. */
export type KeyVariable = 'PK' | 'KEK' | 'db' | 'dbx'

/** A secret that only one TPM can open: TPM2B_PUBLIC and TPM2B_PRIVATE. */
export interface SealedKey {
  readonly public: Uint8Array
  readonly private: Uint8Array
}

/** Port: Secure Boot, the TPM and LUKS2. Nothing here can unseal: only the initrd does that. */
export interface Platform {
  secureBoot(): Promise<MachineProtection['secureBoot']>
  hasTpm(): Promise<boolean>
  /** In the live system: the TPM's kernel module, if the initrd lacks it. */
  lateTpmDriver(): Promise<string | undefined>
  /** Empty if there is no such variable. Throws ERR_FIRMWARE_KEYS. */
  readKeys(name: KeyVariable): Promise<Buffer>
  /** Hands a signed update to the firmware, which applies all of it or nothing. Throws ERR_FIRMWARE_KEYS. */
  updateKeys(name: KeyVariable, update: Uint8Array, mode: 'replace' | 'append'): Promise<void>
  /** Of the SHA-256 bank, in hex; empty if there is none. */
  readPcr(index: number): Promise<string>
  /** Empty if there is none. */
  readEventLog(): Promise<Buffer>
  /** Seals a secret once under each policy digest. Throws ERR_PROGRAM. */
  seal(secret: Uint8Array, policies: readonly Uint8Array[]): Promise<readonly SealedKey[]>
  /** A LUKS2 header with one key slot, made in memory. Throws ERR_PROGRAM. */
  makeHeader(volume: {
    readonly key: Uint8Array
    readonly passphrase: string
    readonly label: string
  }): Promise<Uint8Array>
}

/** Port: what people have set in the boot loader. Without UEFI variables, nothing is set. */
export interface LoaderMemory {
  read(): Promise<LoaderSettings>
  /** Removes a variable, or gives the loader's file its first text. */
  forget(setting: LoaderChoice['setting']): Promise<void>
}

/** Port: the copies of the boot loader on the ESP. */
export interface LoaderFiles {
  /** Both texts are empty if the firmware has no variables. */
  booted(): Promise<BootedLoader>
  /** Undefined if the file is missing or unreadable. */
  read(path: string): Promise<Uint8Array | undefined>
  /** After a power loss at any write, the path has the old program or the new one. Throws ERR_ESP_FULL, ERR_DISK. */
  replace(path: string, program: Uint8Array): Promise<void>
}

/** All ports that are needed to install, upgrade and inspect images. `wiring/installer.ts` creates the real ones. */
export interface InstallerComponents {
  readonly run: RunProgram
  readonly fileSystems: FileSystemImages
  readonly firmware: Firmware
  /** Facts of every disk. `hasInstallation` is always false here, because the content has not been inspected yet. */
  readDisks(): Promise<readonly DiskFacts[]>
  /** Throws ERR_DISK, ERR_DISK_BUSY. */
  openDisk(path: string, mode: DiskMode): Promise<DiskTarget>
  /** Reads a file from muster install media; undefined if there is none, or if it is larger than `bytesMax`. */
  readMedium(path: string, name: string, bytesMax: number): Uint8Array | undefined
  openSource(reference: string): Promise<ImageSource>
  readKeys(paths: readonly string[]): Promise<VerifySignature>
  /** Like `readKeys`, for PEM keys that are already in memory. */
  trustKeys(keys: readonly string[]): VerifySignature
  openEntries(directory: string): BootEntries
  openText(path: string): TextFile
  /** `root`: the prefix of /sys and /dev; empty on a machine. */
  openPlatform(root: string): Platform
  /** `variables`: where efivarfs is mounted; `file`: the loader's own. */
  openLoader(places: { readonly variables: string; readonly file: string }): LoaderMemory
  /** Takes a lock that ends with this process at the latest, or returns the process that has it (0: unknown). */
  lock(path: string): Promise<{ release(): Promise<void> } | { readonly heldBy: number }>
}
