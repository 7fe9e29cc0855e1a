import { fileURLToPath } from 'node:url'
import { build } from 'rolldown'

/** Bundles the double into one program. */
export async function bundleDouble(file: string): Promise<void> {
  await build({
    input: fileURLToPath(new URL('main.ts', import.meta.url)),
    platform: 'node',
    output: { file, format: 'esm', codeSplitting: false },
  })
}

// `node bundle.ts FILE`, for a rehearsal that is started in a checkout.
if (import.meta.main) await bundleDouble(process.argv[2] ?? '')
