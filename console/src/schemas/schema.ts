// Subjects and their versions as the API describes them.

import { part } from '../core/api';
import { indent, parseAsWritten } from '../core/exact_json';

export interface SubjectRow {
  subject: string;
  type: string;
  compatibility: string;
  version: number;
  id: number;
  registered_at: string;
}

export interface SubjectList {
  subjects: SubjectRow[];
  total: number;
}

export interface VersionRow {
  version: number;
  id: number;
  is_deleted: boolean;
  registered_at: string;
}

export interface Subject {
  subject: string;
  compatibility: string;
  is_compatibility_inherited: boolean;
  mode: string;
  versions: VersionRow[]; // newest first
}

export interface Reference {
  name: string;
  subject: string;
  version: number;
}

export interface Version {
  version: number;
  id: number;
  guid: string;
  schema: string;
  schemaType?: string; // absent: Avro
  references?: Reference[];
}

export const subjectPath = (name: string): string => `/subjects/${part(name)}`;
export const typeNames: Record<string, string> = { AVRO: 'Avro', PROTOBUF: 'Protobuf', JSON: 'JSON Schema' };
export const levelName = (level: string): string => level.toLowerCase().replace('_', ', ');

// Serializers register JSON on a single line.
export function schemaText(version: Version): string {
  const parsed = version.schemaType === 'PROTOBUF' ? undefined : parseAsWritten(version.schema);
  return parsed === undefined ? version.schema.trimEnd() : indent(parsed);
}
