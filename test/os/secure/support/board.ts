import { execFile } from 'node:child_process'
import type { X509Certificate } from 'node:crypto'
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { promisify } from 'node:util'
import { runProgram } from '../../../../src/adapters/exec.ts'
import { createPlatform } from '../../../../src/os/disk/platform.ts'
import type { SecureBootKeys } from '../../../../src/os/image/secure-boot-keys.ts'
import { readSections, sectionContent } from '../../../../src/os/model/pe.ts'
import type { KeyVariable, Platform } from '../../../../src/os/ports.ts'
import { verifiedSignature } from '../../../../src/os/secure/authenticode.ts'
import type { SecureBootEvent } from '../../../../src/os/secure/event-log.ts'
import { eventTypes, variableEvent } from '../../../../src/os/secure/event-log.ts'
import {
  findEntry,
  holdsCertificate,
  keyVendors,
  readUpdate,
} from '../../../../src/os/secure/firmware-keys.ts'
import { sha256 } from '../../../../src/os/secure/signed-data.ts'
import { SoftwareTpm } from './software-tpm.ts'

// A mainboard with a real swtpm. Its firmware is a model that verifies and measures as OVMF does, and shows that in a
// directory as the kernel would. The initrd's own script unlocks the disk, in busybox.

export interface BootOptions {
  /** Default: signed like the entry. */
  readonly loader?: Buffer
  /** What the stub appends to the command line. */
  readonly appended?: string
  /** One more event before the loader. */
  readonly event?: SecureBootEvent
}

/** What the initrd did with a disk. */
export interface Unlocked {
  /** The table for /config; undefined if the disk stayed locked. */
  readonly table: string | undefined
  readonly key: Buffer | undefined
  /** The kernel's log, and the screen. */
  readonly said: string
}

const initrd = (name: string): string =>
  readFileSync(new URL(`../../../../src/os/image/initrd/${name}`, import.meta.url), 'utf8')

export class Board {
  readonly root: string
  readonly tpm: SoftwareTpm
  readonly platform: Platform
  keys: Record<KeyVariable, Buffer>
  isSecure = true
  /** Called before and after each update of a variable. */
  onUpdate: () => void = () => undefined

  constructor(root: string, { enrolment }: SecureBootKeys) {
    this.root = root
    this.tpm = new SoftwareTpm(join(root, 'tpm'))
    const lists = (name: string): Buffer => readUpdate(enrolment.get(`${name}.auth`)!).lists
    this.keys = { PK: lists('PK'), KEK: lists('KEK'), db: lists('db'), dbx: Buffer.alloc(0) }
    const run: typeof runProgram = (argv, options) =>
      runProgram(argv, { ...options, environment: { PATH: this.#path } })
    this.platform = {
      ...createPlatform({ run }, root),
      updateKeys: async (name, update, mode) => {
        const { lists: content, signer } = readUpdate(Buffer.from(update))
        if (!holdsCertificate(this.keys[name === 'db' ? 'KEK' : 'PK'], signer))
          throw new Error('access denied')
        this.onUpdate()
        this.keys = {
          ...this.keys,
          [name]: mode === 'append' ? Buffer.concat([this.keys[name], content]) : content,
        }
        this.showKeys()
        this.onUpdate()
      },
    }
  }

  get #path(): string {
    return `${this.tpm.bin}:${process.env['PATH']}`
  }

  put(path: string, content: string | Uint8Array): void {
    mkdirSync(dirname(join(this.root, path)), { recursive: true })
    writeFileSync(join(this.root, path), content)
  }

  /** Publishes the firmware's variables. */
  showKeys(): void {
    const variables = { ...this.keys, SecureBoot: Buffer.from([Number(this.isSecure)]) }
    for (const [name, content] of Object.entries(variables)) {
      const vendor = keyVendors[name as KeyVariable] ?? keyVendors.PK
      this.put(`sys/firmware/efi/efivars/${name}-${vendor}`, Buffer.concat([Buffer.alloc(4), content]))
    }
  }

  /** Powers on, up to the initrd of an entry. Throws if the firmware refuses a program. */
  async boot(entry: Buffer, { loader = entry, appended, event }: BootOptions = {}): Promise<void> {
    const signers = this.isSecure ? [loader, entry].map((program) => this.#verify(program)) : []
    const state = Buffer.from(`SecureBoot ${this.isSecure}`)
    const events = [
      { type: eventTypes.variable, digest: sha256(state), data: state },
      ...Object.entries(this.keys).map(([name, lists]) =>
        variableEvent(eventTypes.variable, name as KeyVariable, lists),
      ),
      { type: 4, digest: sha256(Buffer.alloc(4)), data: Buffer.alloc(4) },
      ...(event === undefined ? [] : [event]),
      ...[...new Map(signers.map((each) => [each.fingerprint256, each])).values()].map(({ raw }) =>
        variableEvent(eventTypes.authority, 'db', findEntry(this.keys.db, raw)!),
      ),
    ]
    await this.tpm.restart()
    for (const { digest } of events) await this.tpm.extend(7, digest)
    for (const digest of measurementsOf(entry)) await this.tpm.extend(11, digest)
    if (appended !== undefined) await this.tpm.extend(12, sha256(Buffer.from(appended, 'utf16le')))
    for (const pcr of [7, 11, 12])
      this.put(`sys/class/tpm/tpm0/pcr-sha256/${pcr}`, `${(await this.tpm.read(pcr)).toUpperCase()}\n`)
    this.put('sys/kernel/security/tpm0/binary_bios_measurements', logOf(events))
    this.put('dev/tpmrm0', '')
    this.put('extra/tpm2-pcr-signature.json', sectionContent(entry, '.pcrsig') ?? '')
    this.put('cmdline', sectionContent(entry, '.cmdline')!)
    this.showKeys()
    rmSync(join(this.root, 'run/muster'), { recursive: true, force: true })
  }

  #verify(program: Buffer): X509Certificate {
    const signer = verifiedSignature(program)?.signer
    if (signer === undefined || !holdsCertificate(this.keys.db, signer)) throw new Error('access denied')
    return signer
  }

  /**
   * Runs `unlock_disk` on the beginning of a config partition. A locked machine reboots when `typed` is used up.
   * @param before shell commands that change the script first
   */
  async unlock(
    partition: Uint8Array,
    { typed = [] as readonly string[], before = '' } = {},
  ): Promise<Unlocked> {
    const { root } = this
    this.put('dev/vda5', Buffer.concat([partition, Buffer.alloc(4_096)]))
    this.put('sys/class/block/vda5/size', '131072\n')
    this.put('sys/class/tty/console/active', 'console\n')
    this.put('typed', typed.map((line) => `${line}\n`).join(''))
    this.put('table', '')
    for (const directory of ['run/muster', 'run/efi/EFI/Linux'])
      mkdirSync(join(root, directory), { recursive: true })
    const [, mode, imageId] = /mode=(\w+) muster.root=(\w+)/.exec(
      readFileSync(join(root, 'cmdline'), 'utf8'),
    )!
    const script = [/^hex_at\(\).*$/m.exec(initrd('init.sh'))![0], initrd('unlock.sh')]
      .join('\n')
      .replace('<>"/dev/$console" >&0 2>&0', `<${root}/typed`)
      .replaceAll('/run/efivars', '/sys/firmware/efi/efivars')
      .replaceAll('/.extra/', `${root}/extra/`)
      .replaceAll(/(?<=[ "=])\/(sys\/|run\/|dev\/(?!null))/g, `${root}/$1`)
    const stubs = `tell() { echo "$*"; }; warn() { echo "$*"; }; fail() { echo "failed: $*"; exit; }
partition_of() { echo vda5; }; chroot() { shift; "$@"; }; tpm_send() { tpm2 send | hexdump -n 10 -v -e '1/1 "%02x"'; }
mount() { :; }; umount() { :; }; modprobe() { :; }; load_drivers() { :; }; sync() { :; }; uptime_seconds() { echo 0; }
dmsetup() { [ $1 != create ] || cat >${root}/table; }
sleep() { wait; [ -s $work/key ] || { echo rebooting; exit; }; }`
    const variables = `top='' state=${root}/run/muster disk=vda mode=${mode} root=${imageId}`
    const { stdout, stderr } = await promisify(execFile)(
      'busybox',
      ['sh', '-c', [variables, script, stubs, before, 'unlock_disk; true'].join('\n')],
      { env: { ...process.env, PATH: this.#path } },
    )
    const table = readFileSync(join(root, 'table'), 'utf8').replaceAll(root, '').trim() || undefined
    const key = table === undefined ? undefined : Buffer.from(table.split(' ')[4]!, 'hex')
    return { table, key, said: stdout + stderr }
  }
}

/** What systemd's stub extends PCR 11 with. */
function measurementsOf(entry: Buffer): readonly Buffer[] {
  const version = Number(/systemd-stub (\d+)/.exec(entry.toString('latin1'))![1])
  const present = new Set(readSections(entry)!.map(({ name }) => name))
  return ['.linux', '.osrel', '.cmdline', '.initrd', ...(version >= 254 ? ['.sbat'] : [])]
    .filter((name) => present.has(name))
    .flatMap((name) => [sha256(Buffer.from(`${name}\0`)), sha256(sectionContent(entry, name)!)])
}

function logOf(events: readonly SecureBootEvent[]): Buffer {
  const words = (...values: number[]): Buffer => Buffer.from(Uint32Array.from(values).buffer)
  const head = [
    words(0, 3),
    Buffer.alloc(20),
    words(33),
    Buffer.from('Spec ID Event03\0'),
    words(0, 0, 1, 0x20_000b),
  ]
  const sha256Id = Buffer.from([0xb, 0])
  const rest = events.flatMap(({ type, digest, data }) => [
    words(7, type, 1),
    sha256Id,
    digest,
    words(data.length),
    data,
  ])
  return Buffer.concat([...head, Buffer.alloc(1), ...rest])
}
