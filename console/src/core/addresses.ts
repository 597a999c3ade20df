// The addresses of the pages that others link to.

import { type Query, part, queryString } from './api';
import type { Integer } from './exact_json';

export const topicPage = (topic: string): string => `/console/topics/${part(topic)}`;
export const recordsPage = (topic: string, query?: Query): string =>
  `/console/records${queryString({ topic, ...query })}`;
export const groupPage = (group: string): string => `/console/groups/${part(group)}`;
export const queuePage = (queue: string, query?: Query): string =>
  `/console/queues/${part(queue)}${queryString(query)}`;
export const jobPage = (queue: string, topic: string, id: string | Integer, query?: Query): string =>
  `/console/queues/${part(queue)}/jobs/${part(id)}${queryString({ topic, ...query })}`;
export const subjectPage = (subject: string, version?: number): string =>
  `/console/schemas/${part(subject)}${queryString({ version })}`;
export const bucketPage = (bucket: string, key?: string): string =>
  `/console/buckets/${part(bucket)}${queryString({ key })}`;
export const storePage = (store: string): string => `/console/stores/${part(store)}`;
export const connectorPage = (connector: string): string => `/console/connectors/${part(connector)}`;
