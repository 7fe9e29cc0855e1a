import { relative, resolve, sep } from 'node:path'
import { usage } from '../arguments.ts'
import type { Command, Invocation } from '../command.ts'

export const imageKeysCommand: Command = {
  path: ['image', 'keys'],
  summary: 'Create the keys for Secure Boot',
  description: `Writes a platform key, a key exchange key and a signing key to a new directory, for \`image build --secure-boot\`.
Microsoft's UEFI CAs stay trusted, because they sign the firmware of graphics, network and storage cards. They are
taken from a Debian package. With --replaces, machines with the previous keys get the new ones with their next
upgrade. See docs/guides/secure-boot.md.`,
  positionals: [{ name: 'DIR', inSite: (site) => site.path('secureBoot') }],
  flags: {
    name: { type: 'string', value: 'NAME', default: 'muster', summary: 'name in the certificates' },
    replaces: { type: 'string', value: 'DIR', summary: 'the keys that machines have now' },
    microsoft: {
      type: 'string',
      value: 'DIR',
      summary: "take Microsoft's certificates from this directory; `none` leaves them out",
    },
    trust: {
      type: 'string',
      value: 'FILE',
      multiple: true,
      summary: "another certificate for the firmware's db, such as the vendor's",
    },
  },
  examples: ['muster image keys', 'muster image keys secrets/secure-boot-2 --replaces secrets/secure-boot'],
  run: createKeys,
}

async function createKeys({ flags, words, terminal, site }: Invocation): Promise<void> {
  const [directory = ''] = words
  const name = flags.text('name') ?? ''
  if (!/^[\w .-]{1,40}$/.test(name)) throw usage('--name may have up to 40 letters, digits, spaces and . _ -')
  const { makeSecureBootKeys } = await import('../../os/image/secure-boot-keys.ts')
  const { fetchMicrosoftCertificates, readMicrosoftCertificates } =
    await import('../../os/image/microsoft-certificates.ts')
  const say = (line: string): void => void terminal.stderr.write(`${line}\n`)
  const from = flags.text('microsoft')
  await makeSecureBootKeys(directory, {
    name,
    replaces: flags.text('replaces'),
    trusted: flags.texts('trust'),
    microsoft: async () => {
      if (from === 'none') return { KEK: [], db: [] }
      return from === undefined ? fetchMicrosoftCertificates(say) : readMicrosoftCertificates(from)
    },
  })
  const current = site?.secureBootKeys()
  const isOwn =
    site !== undefined &&
    (current === undefined ||
      [directory, flags.text('replaces')].some((path) => path && resolve(path) === current))
  if (isOwn)
    await site.changeSettings({ secureBoot: relative(site.directory, directory).replaceAll(sep, '/') })
  if (isOwn && !site.stored(directory).startsWith('secrets/'))
    say('warning: only keys below secrets/ go into secrets.age, so a clone of this folder lacks these')
  if (from === 'none') say("warning: without Microsoft's CAs, a machine with add-in cards may not start")
  say(`Wrote ${directory}. Keep it secret and back it up: anyone who has it can unlock a stolen machine.
Next: muster ${isOwn ? 'iso' : `image build --secure-boot ${directory}`}`)
}
