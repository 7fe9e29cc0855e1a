import { sign, verify, type X509Certificate } from 'node:crypto'
import { sectionContent } from '../model/pe.ts'
import { replay } from './event-log.ts'
import type { Signer } from './signed-data.ts'
import { sha256 } from './signed-data.ts'

// When a TPM releases the key of a disk (TPM 2.0 Library, part 3, section 23):
//
//   PCR 11   is that of a boot entry whose measurement the owner has signed, and the initrd has not ended
//   PCR 7    has one value: Secure Boot is on, with the same keys
//   PCR 12   is zero: nothing was added to the entry's command line or initrd
//
// `src/os/image/initrd/unlock.sh` proves the same to the TPM.

/** The section in which systemd's stub expects signed measurements. */
export const policySection = '.pcrsig'

/** A PCR that nothing has extended, in hex. */
export const unusedPcr: string = '0'.repeat(64)

const hex = (text: string): Buffer => Buffer.from(text, 'hex')

/** The sections that the stub measures, in its order. */
const measuredSections = '.linux .osrel .cmdline .initrd .ucode .splash .dtb .uname .sbat .pcrpkey'.split(' ')

/** PCR 11 in the initrd of a boot entry, in hex. */
export function measureEntry(entry: Buffer): string {
  const stub = /#### LoaderInfo: systemd-stub (\d+)/.exec(entry.toString('latin1', 0, 2 ** 20))?.[1]
  // The stub measures its own `.sbat` since version 254.
  const names = measuredSections.filter((name) => name !== '.sbat' || Number(stub) >= 254)
  return replay(
    names.flatMap((name) => {
      const content = sectionContent(entry, name)
      return content === undefined ? [] : [sha256(Buffer.from(`${name}\0`)), sha256(content)]
    }),
  )
}

/** TPM2_PolicyPCR in the SHA-256 bank. `values`: by the number of the PCR. */
function withPcrs(policy: Buffer, values: Readonly<Record<number, string>>): Buffer {
  const selection = Buffer.alloc(3)
  const mask = Object.keys(values).reduce((sum, index) => sum + 2 ** Number(index), 0)
  selection.writeUIntLE(mask, 0, 3)
  return sha256(policy, hex('0000017f00000001000b03'), selection, sha256(hex(Object.values(values).join(''))))
}

/** How systemd names a key: the SHA-256 of its PKCS #1 form, in hex. */
export function keyFingerprint({ publicKey }: X509Certificate): string {
  return sha256(publicKey.export({ type: 'pkcs1', format: 'der' })).toString('hex')
}

/** The content of `policySection` for a boot entry, which lets it unseal. */
export function signMeasurement(entry: Buffer, { key, certificate }: Signer): Buffer {
  const policy = withPcrs(hex(unusedPcr), { 11: measureEntry(entry) })
  const sig = sign('sha256', policy, key).toString('base64')
  const signed = { pcrs: [11], pkfp: keyFingerprint(certificate), pol: policy.toString('hex'), sig }
  return Buffer.from(JSON.stringify({ sha256: [signed] }))
}

/** Whether a boot entry can unseal what was sealed for this signer. */
export function canUnseal(entry: Buffer, signer: X509Certificate): boolean {
  const text = Buffer.from(sectionContent(entry, policySection) ?? []).toString()
  const signature = /"sig":"([^"]+)"/.exec(text)?.[1]
  if (signature === undefined) return false
  const policy = withPcrs(hex(unusedPcr), { 11: measureEntry(entry) })
  return verify('sha256', policy, signer.publicKey, Buffer.from(signature, 'base64'))
}

/** A signer's RSA 2048 key as a TPM loads it: TPM2B_PUBLIC. */
export function tpmPublicKey({ publicKey }: X509Certificate): Buffer {
  const modulus = Buffer.from(publicKey.export({ format: 'jwk' }).n ?? '', 'base64url')
  // Size, RSA, SHA-256, attributes, no policy, cipher or scheme, 2048 bits, the exponent 65537, size of the modulus.
  return Buffer.concat([hex('01160001000b000600400000001000100800000100010100'), modulus])
}

/** The policy of a sealed key: TPM2_PolicyAuthorize by the signer, then TPM2_PolicyPCR. */
export function sealingPolicy(signer: X509Certificate, pcr7: string): Buffer {
  const name = Buffer.concat([hex('000b'), sha256(tpmPublicKey(signer).subarray(2))])
  const authorised = sha256(sha256(hex(unusedPcr), hex('0000016a'), name))
  return withPcrs(authorised, { 7: pcr7, 12: unusedPcr })
}
