// The heading, the actions and the tabs of a topic's pages.

import type { ReactNode } from 'react';
import { recordsPage, topicPage } from '../core/addresses';
import type { ApiError } from '../core/api';
import { plural } from '../core/format';
import type { May } from '../core/session';
import { NamedDeletion } from '../parts/deletion';
import { Opener } from '../parts/dialog';
import { Head, Tabs } from '../parts/layout';
import { ago, pill } from '../parts/values';
import { PublishDialog } from '../records/publish';
import { type Topic, topicPath } from './settings';
import { EditTopic, mayEditTopic } from './topic_form';

interface TopicHeadProps {
  name: string;
  topic: Topic | undefined;
  may: May;
  tab: 'Summary' | 'Configs';
  failure: ApiError | undefined; // of the page
}

export function TopicHead({ name, topic, may, tab, failure }: TopicHeadProps): ReactNode {
  const under = topic && (
    <>
      {plural(topic.partitions, 'partition')}, created {ago(topic.created_at)} {topic.tiered && pill('tiered')}
    </>
  );
  return (
    <>
      <Head
        title={name}
        windowTitle={tab === 'Configs' ? `Configs of ${name}` : name}
        under={under}
        crumb={['Topics', '/console/topics']}
      >
        {topic && may('fetch') && (
          <a className="button main" href={recordsPage(name)}>
            Browse records
          </a>
        )}
        {topic && may('produce') && <Opener dialog={<PublishDialog topic={topic} />}>Publish a record</Opener>}
        {topic && mayEditTopic(topic, may) && <Opener dialog={<EditTopic topic={topic} may={may} />}>Edit</Opener>}
        {topic && may('delete_topic') && (
          <Opener
            kind="danger"
            dialog={<NamedDeletion kind="topic" name={name} path={topicPath(name)} list="/console/topics" />}
          >
            Delete
          </Opener>
        )}
      </Head>
      {failure?.status !== 404 && (
        <Tabs
          current={tab}
          links={[
            ['Summary', topicPage(name)],
            may('describe_topic_configs') && ['Configs', `${topicPage(name)}/configs`],
          ]}
        />
      )}
    </>
  );
}
