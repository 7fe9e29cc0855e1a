import { MusterError } from '../../errors/index.ts'
import { parseManifest } from '../../os/model/manifest.ts'
import { type Architecture, architectures } from '../../system/architectures.ts'

/** The architecture in the manifest of an ISO. Throws ERR_VM_IMAGE, and ERR_IMAGE_ARCHITECTURE if it is not `wanted`. */
export function isoArchitecture(
  iso: string,
  manifest: Uint8Array,
  wanted: Architecture | undefined,
): Architecture {
  const parsed = parseManifest(manifest)
  if (!parsed.ok)
    throw new MusterError('ERR_VM_IMAGE', { path: iso, detail: `its manifest: ${parsed.detail}` })
  const { architecture } = parsed.manifest
  if (wanted === undefined || wanted === architecture) return architecture
  const detail = `${iso} is for ${architectures[architecture].name}, but the machine is ${architectures[wanted].name}`
  throw new MusterError('ERR_IMAGE_ARCHITECTURE', { detail })
}
