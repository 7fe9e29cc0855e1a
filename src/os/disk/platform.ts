import { constants } from 'node:fs'
import { mkdtemp, open, readFile, realpath, rm, truncate, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { basename, join } from 'node:path'
import type { RunProgram } from '../../core/ports.ts'
import { MusterError } from '../../errors/index.ts'
import { exists, isMissing, readIfThere } from '../../system/files.ts'
import { luksCopyBytes, luksHeaderBytes, systemPaths, volumeSectorBytes } from '../model/layout.ts'
import type { KeyVariable, Platform, SealedKey } from '../ports.ts'
import { keyVendors, updateAttributes } from '../secure/firmware-keys.ts'

/** A TPM chip needs seconds to create a key. */
const toolTimeoutMs = 120_000

/** The same template as in the initrd's `unlock.sh`. With `noda`, power cuts do not count as guessed passwords. */
const primaryTemplate = [
  ...['-C', 'o', '-g', 'sha256', '-G', 'ecc256:aes128cfb'],
  ...['-a', 'fixedtpm|fixedparent|sensitivedataorigin|userwithauth|noda|restricted|decrypt'],
]

/** Without `userwithauth`, only the policy opens it. */
const sealedAttributes = 'fixedtpm|fixedparent|adminwithpolicy|noda'

/** Port `Platform` of the machine below `root`, with efivarfs, sysfs, tpm2-tools and cryptsetup. */
export function createPlatform({ run }: { readonly run: RunProgram }, root: string): Platform {
  const device = join(root, '/dev/tpmrm0')
  const pathOf = (name: string, vendor: string): string =>
    join(root, '/sys/firmware/efi/efivars', `${name}-${vendor}`)
  const keysPath = (name: KeyVariable): string => pathOf(name, keyVendors[name])
  const isSet = async (name: string): Promise<boolean> =>
    (await readFile(pathOf(name, keyVendors.PK)).catch(() => undefined))?.[4] === 1
  const tool = async (argv: readonly string[], input?: string): Promise<void> => {
    const environment = { TPM2TOOLS_TCTI: `device:${device}` }
    const { exitCode, stderr } = await run(argv, {
      environment,
      timeoutMs: toolTimeoutMs,
      input: input ?? '',
    })
    if (exitCode === 0) return
    const detail = stderr.trim().split('\n').slice(-2).join(' ')
    throw new MusterError('ERR_PROGRAM', { program: argv.slice(0, 2).join(' '), detail })
  }
  return {
    async secureBoot() {
      if (await isSet('SetupMode')) return 'setup'
      return (await isSet('SecureBoot')) ? 'on' : 'off'
    },
    hasTpm: () => exists(device),
    async lateTpmDriver() {
      const early = await readIfThere(join(root, systemPaths.initrdModules))
      const module = join(root, '/sys/class/tpm/tpm0/device/driver/module')
      // A driver that is built into the kernel has no such file.
      if (early === undefined || !(await exists(join(module, 'initstate')))) return undefined
      const name = basename(await realpath(module))
      return early.split('\n').includes(name) ? undefined : name
    },
    async readKeys(name) {
      const bytes = await readFile(keysPath(name)).catch((error: unknown) => {
        if (isMissing(error)) return Buffer.alloc(0)
        throw new MusterError('ERR_FIRMWARE_KEYS', { name, detail: (error as Error).message })
      })
      return bytes.subarray(4)
    },
    async updateKeys(name, update, mode) {
      await run(['chattr', '-i', keysPath(name)]).catch(() => undefined)
      try {
        await using file = await open(keysPath(name), constants.O_WRONLY)
        // The kernel takes attributes and content in one write.
        await file.write(Buffer.concat([Buffer.from([updateAttributes[mode], 0, 0, 0]), update]))
      } catch (error) {
        throw new MusterError('ERR_FIRMWARE_KEYS', { name, detail: (error as Error).message })
      }
    },
    async readPcr(index) {
      const text = await readFile(join(root, `/sys/class/tpm/tpm0/pcr-sha256/${index}`), 'utf8').catch(
        () => '',
      )
      return text.trim().toLowerCase()
    },
    readEventLog: () =>
      readFile(join(root, '/sys/kernel/security/tpm0/binary_bios_measurements')).catch(() => Buffer.alloc(0)),
    seal: (secret, policies) =>
      withSecret(secret, async (at) => {
        const tpm = (...words: readonly string[]): Promise<void> => tool(['tpm2', ...words, '-Q'])
        await tpm('createprimary', ...primaryTemplate, '-c', at('primary'))
        // A salted session encrypts the secret on its way to the TPM.
        await tpm('startauthsession', '--hmac-session', '-c', at('primary'), '-S', at('session'))
        try {
          const sealed: SealedKey[] = []
          for (const policy of policies) {
            await writeFile(at('policy'), policy)
            await tpm(
              ...['create', '-C', at('primary'), '-P', `session:${at('session')}`, '-g', 'sha256'],
              ...['-a', sealedAttributes, '-L', at('policy'), '-i', at('secret')],
              ...['-u', at('public'), '-r', at('private')],
            )
            sealed.push({ public: await readFile(at('public')), private: await readFile(at('private')) })
          }
          return sealed
        } finally {
          await tpm('flushcontext', at('session')).catch(() => undefined)
        }
      }),
    makeHeader: ({ key, passphrase, label }) =>
      withSecret(key, async (at) => {
        await writeFile(at('volume'), '')
        await truncate(at('volume'), 2 * luksHeaderBytes)
        const options = {
          type: 'luks2',
          label,
          cipher: 'aes-xts-plain64',
          'key-size': 512,
          'sector-size': volumeSectorBytes,
          offset: luksHeaderBytes / 512,
          'luks2-metadata-size': luksCopyBytes,
          // The passphrase is random, so stretching it would gain nothing.
          pbkdf: 'pbkdf2',
          'pbkdf-force-iterations': 1_000,
          'volume-key-file': at('secret'),
          'key-file': '-',
        }
        const words = Object.entries(options).map(([name, value]) => `--${name}=${value}`)
        await tool(
          ['cryptsetup', 'luksFormat', '--batch-mode', '--disable-locks', ...words, at('volume')],
          passphrase,
        )
        return (await readFile(at('volume'))).subarray(0, luksHeaderBytes)
      }),
  }
}

/** Runs work in a private directory with the file `secret`. On a muster machine, that is in memory. */
async function withSecret<T>(
  secret: Uint8Array,
  work: (at: (name: string) => string) => Promise<T>,
): Promise<T> {
  const directory = await mkdtemp(join(tmpdir(), 'muster-key-'))
  try {
    await writeFile(join(directory, 'secret'), secret, { mode: 0o600 })
    return await work((name) => join(directory, name))
  } finally {
    await rm(directory, { recursive: true, force: true })
  }
}
