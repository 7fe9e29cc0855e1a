import { fileURLToPath } from 'node:url'
import { build } from 'rolldown'

/** Bundles the double into one program. Returns the paths of its modules. */
export async function bundleDouble(file: string): Promise<readonly string[]> {
  const { output } = await build({
    input: fileURLToPath(new URL('main.ts', import.meta.url)),
    platform: 'node',
    output: { file, format: 'esm', codeSplitting: false },
  })
  return output[0].moduleIds
}

// `node bundle.ts FILE`, for a rehearsal that is started in a checkout.
if (import.meta.main) await bundleDouble(process.argv[2] ?? '')
