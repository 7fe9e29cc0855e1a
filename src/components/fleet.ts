// Composition root of the commands that read the statuses of a fleet.

export { StatusReader, type StoredStatus } from '../adapters/backups/status-files.ts'
