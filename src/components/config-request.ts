import { configSecret } from '../adapters/k3s/rollout-objects.ts'
import type { NodeId } from '../core/model/ids.ts'

/** What the Secret has inside its encryption, as JSON. */
export interface ConfigRequest {
  /** The signed rollout request, in hexadecimal. */
  readonly signed: string
  readonly text: string
}

/** The YAML of a Secret that only these can read. A token would not do as its key: every ISO has that. */
export async function configSecretOf(
  request: ConfigRequest,
  version: string,
  { servers, operator }: { readonly servers: readonly NodeId[]; readonly operator: string },
): Promise<string> {
  const { name, namespace, type, versionKey } = configSecret
  const { wrapFileKey } = await import('../adapters/backups/age-keys.ts')
  const sealed = await wrapFileKey(Buffer.from(JSON.stringify(request)), servers, [operator])
  return `# Written by \`muster config apply --export\`. It is signed and encrypted, so it can be committed.
apiVersion: v1
kind: Secret
metadata:
  name: ${name}
  namespace: ${namespace}
  annotations:
    ${versionKey}: '${version}'
type: ${type}
data:
  request.age: ${Buffer.from(sealed, 'hex').toString('base64')}
`
}

/** Whether a file holds such a Secret, and no other object. */
export function isConfigSecret(text: string): boolean {
  return text.includes(configSecret.type) && text.match(/^kind:/gm)?.length === 1
}
