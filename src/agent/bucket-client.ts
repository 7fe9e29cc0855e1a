import { serveBucket } from '../components/bucket-client.ts'

/** The process that an agent starts while it uses its bucket. Ctrl-C reaches both, and only the agent decides when it ends. */
export function runBucketClient(): void {
  serveBucket(process.on('SIGINT', () => undefined))
}
