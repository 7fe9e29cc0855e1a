import type { X509Certificate } from 'node:crypto'
import { existsSync, mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { MusterError } from '../../errors/index.ts'
import { certificateIn, privateKeyIn } from '../../system/pem.ts'
import { certificateList, keyOwners, readUpdate, signUpdate } from '../secure/firmware-keys.ts'
import type { ImageTrust } from '../secure/image-trust.ts'
import type { Signer } from '../secure/signed-data.ts'
import type { MicrosoftCertificates } from './microsoft-certificates.ts'
import { newSigner } from './new-signer.ts'

// The directory of `muster image keys`. A build needs no private key but db.key.
//
//   PK.key  KEK.key  db.key      private keys
//   PK.cer  KEK.cer  db.cer      their certificates in DER, which a firmware's setup reads
//   PK.auth KEK.auth db.auth     the firmware's lists, signed: the ISO enrols these
//   replaces/                    the previous db.cer, and updates that the previous keys have signed

const names = ['PK', 'KEK', 'db'] as const
type Name = (typeof names)[number]

/** What a build takes from the directory. */
export interface SecureBootKeys {
  readonly signer: Signer
  /** The `.auth` files, by their names. */
  readonly enrolment: ReadonlyMap<string, Buffer>
  readonly trust: ImageTrust
  /** An update that adds the signer to the `db` of a machine with the previous keys. */
  readonly addition: Buffer | undefined
}

export interface NewKeysOptions {
  /** Part of each certificate's subject. */
  readonly name: string
  readonly microsoft: () => Promise<MicrosoftCertificates>
  /** Files with more certificates for `db`. */
  readonly trusted: readonly string[]
  /** Directory of the keys that these replace. */
  readonly replaces: string | undefined
}

/** Creates the directory, whole or not at all. Throws ERR_SECURE_BOOT_KEYS, and what `microsoft` throws. */
export async function makeSecureBootKeys(directory: string, options: NewKeysOptions): Promise<void> {
  if (existsSync(directory)) throw unusable(directory, 'it already exists, and keys are never overwritten')
  const previous = options.replaces === undefined ? undefined : readPrevious(options.replaces)
  const trusted = options.trusted.map((path) => reading(path, () => certificateIn(readFileSync(path))))
  const microsoft = await options.microsoft()
  const make = (name: Name): Promise<Signer> => newSigner(`${options.name} ${name}`)
  const [PK, KEK, db] = await Promise.all([make('PK'), make('KEK'), make('db')])
  const signers = { PK, KEK, db }
  const ofMicrosoft = (each: X509Certificate): Buffer => certificateList(each, keyOwners.microsoft)
  const others = {
    PK: [],
    KEK: microsoft.KEK.map(ofMicrosoft),
    db: [...microsoft.db.map(ofMicrosoft), ...trusted.map((each) => certificateList(each))],
  }
  const lists = (name: Name): Buffer =>
    Buffer.concat([certificateList(signers[name].certificate), ...others[name]])
  // Later than the previous keys and than the addition, whatever the clock says.
  const time = new Date(Math.max(Date.now(), (previous?.time.getTime() ?? 0) + 2_000))
  const update = (name: Name, signer: Signer): Buffer =>
    signUpdate(name, lists(name), { signer, time, mode: 'replace' })
  const files = new Map<string, Buffer | string>()
  for (const name of names) {
    files.set(`${name}.key`, signers[name].key.export({ type: 'pkcs8', format: 'pem' }))
    files.set(`${name}.cer`, signers[name].certificate.raw)
    files.set(`${name}.auth`, update(name, name === 'db' ? KEK : PK))
  }
  if (previous !== undefined) {
    const signing = { signer: previous.KEK, time: new Date(time.getTime() - 1_000), mode: 'append' } as const
    files.set('replaces/db.cer', previous.db.raw)
    files.set('replaces/add.auth', signUpdate('db', certificateList(db.certificate), signing))
    for (const name of ['KEK', 'PK'] as const) files.set(`replaces/${name}.auth`, update(name, previous.PK))
  }
  writeDirectory(directory, files)
}

function writeDirectory(directory: string, files: ReadonlyMap<string, Buffer | string>): void {
  const unfinished = `${directory.replace(/\/+$/, '')}.${process.pid}.part`
  try {
    for (const [name, content] of files) {
      mkdirSync(dirname(join(unfinished, name)), { recursive: true, mode: 0o700 })
      writeFileSync(join(unfinished, name), content, { mode: 0o600, flag: 'wx', flush: true })
    }
    renameSync(unfinished, directory)
  } catch (error) {
    rmSync(unfinished, { recursive: true, force: true })
    throw unusable(directory, (error as Error).message)
  }
}

function readPrevious(directory: string): { PK: Signer; KEK: Signer; db: X509Certificate; time: Date } {
  return reading(directory, () => ({
    PK: readSigner(directory, 'PK'),
    KEK: readSigner(directory, 'KEK'),
    db: certificateIn(readFileSync(join(directory, 'db.cer'))),
    time: readUpdate(readFileSync(join(directory, 'db.auth'))).time,
  }))
}

/** Throws ERR_SECURE_BOOT_KEYS. */
export function readSecureBootKeys(directory: string): SecureBootKeys {
  return reading(directory, () => {
    const read = (name: string): Buffer => readFileSync(join(directory, name))
    const signer = readSigner(directory, 'db')
    const enrolment = new Map(names.map((name) => [`${name}.auth`, read(`${name}.auth`)]))
    const own = { signer: signer.certificate }
    if (!existsSync(join(directory, 'replaces')))
      return { signer, enrolment, trust: own, addition: undefined }
    const updates = { KEK: read('replaces/KEK.auth'), PK: read('replaces/PK.auth'), db: read('db.auth') }
    const replaces = { signer: certificateIn(read('replaces/db.cer')), updates }
    return { signer, enrolment, trust: { ...own, replaces }, addition: read('replaces/add.auth') }
  })
}

function readSigner(directory: string, name: Name): Signer {
  const key = privateKeyIn(readFileSync(join(directory, `${name}.key`)))
  const certificate = certificateIn(readFileSync(join(directory, `${name}.cer`)))
  const { modulusLength, publicExponent } = key.asymmetricKeyDetails ?? {}
  // The only kind that every firmware and every TPM can verify.
  if (modulusLength !== 2_048 || publicExponent !== 65_537n) throw new Error(`${name}.key is not RSA 2048`)
  if (!certificate.checkPrivateKey(key)) throw new Error(`${name}.key does not belong to ${name}.cer`)
  return { key, certificate }
}

function reading<T>(path: string, read: () => T): T {
  try {
    return read()
  } catch (error) {
    throw unusable(path, (error as Error).message)
  }
}

function unusable(path: string, detail: string): MusterError {
  return new MusterError('ERR_SECURE_BOOT_KEYS', { path, detail })
}
