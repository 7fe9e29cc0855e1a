import { X509Certificate } from 'node:crypto'
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { orElse } from '../../core/model/or-else.ts'
import { MusterError } from '../../errors/index.ts'
import { sha256 } from '../secure/signed-data.ts'
import { debianSources, signedByDebian } from './apt-sources.ts'
import { runProgram } from './run.ts'

// The firmware of graphics, network and storage cards is signed under Microsoft's UEFI CAs: without them, a machine may not
// start. Its KEKs sign updates of `dbx`. The CAs of Windows are left out.

export type MicrosoftCertificates = Readonly<Record<'KEK' | 'db', readonly X509Certificate[]>>

/** By their SHA-256, so it does not matter where the files come from. */
const wanted = {
  KEK: {
    'Microsoft Corporation KEK CA 2011': 'a1117f516a32cefcba3f2d1ace10a87972fd6bbe8fe0d0b996e09e65d802a503',
    'Microsoft Corporation KEK 2K CA 2023':
      '3cd3f0309edae228767a976dd40d9f4affc4fbd5218f2e8cc3c9dd97e8ac6f9d',
  },
  db: {
    'Microsoft Corporation UEFI CA 2011': '48e99b991f57fc52f76149599bff0a58c47154229b9f8d603ac40d3500248507',
    'Microsoft UEFI CA 2023': 'f6124e34125bee3fe6d79a574eaa7b91c0e7bd9d929c1a321178efd611dad901',
    'Microsoft Option ROM UEFI CA 2023': 'e5be3e64c6e66a281457ecdece0d6d0787577aad2a3a0144262c10c14ba8d8f1',
  },
} as const

/** The first release of Debian whose package has all five. */
const source = { suite: 'forky', package: 'python3-virt-firmware' } as const

/** Finds them among the files below a directory, in PEM or DER. Throws ERR_MICROSOFT_CERTIFICATES. */
export function readMicrosoftCertificates(directory: string): MicrosoftCertificates {
  const found = new Map(certificatesBelow(directory).map((each) => [sha256(each.raw).toString('hex'), each]))
  const missing = Object.entries({ ...wanted.KEK, ...wanted.db }).filter(([, digest]) => !found.has(digest))
  if (missing.length > 0) throw unavailable(`${directory} lacks ${missing.map(([name]) => name).join(', ')}`)
  const pick = (digests: object): X509Certificate[] =>
    Object.values(digests).map((digest) => found.get(digest)!)
  return { KEK: pick(wanted.KEK), db: pick(wanted.db) }
}

function certificatesBelow(directory: string): readonly X509Certificate[] {
  return orElse(() => readdirSync(directory, { recursive: true, encoding: 'utf8' }), [])
    .filter((name) => /\.(pem|crt|cer|der)$/i.test(name))
    .flatMap((name) => orElse(() => [new X509Certificate(readFileSync(join(directory, name)))], []))
}

/** Takes them from a Debian package, without root. Throws ERR_MICROSOFT_CERTIFICATES. */
export async function fetchMicrosoftCertificates(
  say: (line: string) => void,
): Promise<MicrosoftCertificates> {
  const [line] = debianSources(source.suite).map(signedByDebian)
  say(`taking Microsoft's certificates from the Debian package ${source.package}`)
  const work = mkdtempSync(join(tmpdir(), 'muster-certificates-'))
  try {
    mkdirSync(join(work, 'lists/partial'), { recursive: true })
    writeFileSync(join(work, 'sources.list'), `${line}\n`)
    const options = [
      `Dir::Etc::SourceList=${work}/sources.list`,
      'Dir::Etc::SourceParts=-',
      `Dir::State::Lists=${work}/lists`,
      `Dir::Cache=${work}`,
      'Acquire::Languages=none',
    ].flatMap((option) => ['-o', option])
    await runProgram(['apt-get', ...options, 'update'])
    await runProgram([
      'env',
      '-C',
      work,
      'apt-get',
      ...options,
      'download',
      `${source.package}/${source.suite}`,
    ])
    const archive = readdirSync(work).find((name) => name.endsWith('.deb')) ?? ''
    await runProgram(['dpkg-deb', '--extract', join(work, archive), join(work, 'files')])
    return readMicrosoftCertificates(join(work, 'files'))
  } catch (error) {
    if (!(error instanceof MusterError) || error.code !== 'ERR_IMAGE_COMMAND') throw error
    throw unavailable(String(error.details['detail']))
  } finally {
    rmSync(work, { recursive: true, force: true })
  }
}

function unavailable(detail: string): MusterError {
  return new MusterError('ERR_MICROSOFT_CERTIFICATES', { detail })
}
