// The record browser: seeking, filtering, paging and live tail.

import { type ReactNode, useEffect, useState } from 'react';
import { recordsPage, topicPage } from '../core/addresses';
import { moment, plural } from '../core/format';
import { useApi, useLoader } from '../core/loader';
import { setQuery, useQuery } from '../core/router';
import { useRights } from '../core/session';
import { Opener } from '../parts/dialog';
import { FilterField, SearchBox, Select, TimeField, partitionChoices } from '../parts/fields';
import { Empty, Head, Notice, present } from '../parts/layout';
import { Loaded } from '../parts/loaded';
import { Table, Truncation } from '../parts/table';
import { type Topic, recordBound, topicPath } from '../topics/settings';
import type { TopicList } from '../topics/topics';
import { CopyAsSql } from './copy_as_sql';
import { ErasureContext } from './erase';
import { ExportDialog } from './export';
import { type Intent, type Listing, countOf, keptWhileLive, needsMore, pageSize, step } from './listing';
import { PublishDialog } from './publish';
import {
  type Search,
  type Start,
  describeOmissions,
  hasFilter,
  isForward,
  isTime,
  problemOf,
  searchParameters,
  startOf,
} from './record';
import { RecordTable } from './record_table';

const liveSeconds = 1;

function Chooser(): ReactNode {
  const { search } = useQuery('search');
  const load = useApi<TopicList>('/topics', { search: search.trim(), sort: 'records', limit: 50 }, 10);
  return (
    <>
      <Head title="Records" under="Choose a topic to browse" />
      {(search || load.data?.total !== 0) && <SearchBox label="Find a topic" />}
      <Loaded load={load}>
        {({ topics, total }) =>
          total ? (
            <div className="card">
              <Table
                label="Topics"
                rows={topics}
                keyOf={(row) => row.topic}
                columns={[
                  { title: 'Topic', kind: 'name', cell: (row) => <a href={recordsPage(row.topic)}>{row.topic}</a> },
                  {
                    title: 'Size',
                    kind: 'number muted',
                    cell: (row) => recordBound(row.records, (count) => plural(count, 'record')),
                  },
                ]}
              />
              <Truncation shown={topics.length} total={total}>
                Search to find the smaller topics.
              </Truncation>
            </div>
          ) : (
            <Empty
              title={search ? `No topic matches “${search}”` : 'No topics yet'}
              text="Records are stored in topics."
            />
          )
        }
      </Loaded>
    </>
  );
}

function seek(start: Start): void {
  const hourAgo = new Date(Math.floor(Date.now() / 1000 - 3600) * 1000).toISOString();
  const at = { latest: '', earliest: 'earliest', offset: '0', timestamp: '', appended: hourAgo }[start];
  setQuery({ at, since: start === 'timestamp' ? hourAgo : '' });
}

function Tools({
  search,
  partitions,
  onRepeat,
  children,
}: {
  search: Search;
  partitions: number;
  onRepeat(): void;
  children: ReactNode;
}): ReactNode {
  const start = startOf(search);
  const bind = (name: keyof Search) => ({
    value: search[name],
    onChange: (value: string) => setQuery({ [name]: value }),
  });
  const filter = (name: keyof Search) => ({ ...bind(name), onRepeat });
  const timeName = start === 'timestamp' ? 'since' : 'at';
  return (
    <div className="tools">
      <Select label="Partition" kind="small" choices={partitionChoices('all', partitions)} {...bind('partition')} />
      <Select<Start>
        label="Start from"
        kind="small"
        choices={[
          'latest',
          'earliest',
          ['offset', 'specific offset'],
          ['timestamp', 'timestamp'],
          ['appended', 'append time'],
        ]}
        value={start}
        onChange={seek}
      />
      {start === 'offset' && (
        <FilterField
          label="Offset"
          kind="small"
          type="text"
          inputMode="numeric"
          required
          value={search.at}
          onChange={(at) => setQuery({ at: at || '0' })}
          onRepeat={onRepeat}
        />
      )}
      {(start === 'timestamp' || start === 'appended') && (
        <TimeField
          key={start}
          label={start === 'timestamp' ? 'Timestamp from' : 'Appended from'}
          kind="time"
          value={isTime(search[timeName]) ? search[timeName] : ''}
          onChange={(time) => time && setQuery({ [timeName]: time })}
        />
      )}
      <FilterField label="Key" placeholder="any" {...filter('key')} />
      <FilterField label="Payload contains" placeholder="any text" {...filter('contains')} />
      <FilterField label="Field" kind="wide" placeholder="customer.id=7 or total>5" {...filter('field')} />
      <FilterField label="Header" placeholder="name=value" {...filter('header')} />
      {children}
    </div>
  );
}

interface ResultProps {
  search: Search;
  listing: Listing;
  intent: Intent;
  isFailing: boolean;
  onIntent(intent: Intent): void;
}

// Only a search that has reached its end may say that there is nothing.
function NothingFound({ search, listing, intent }: ResultProps): ReactNode {
  const where = search.partition ? `Partition ${search.partition}` : 'The topic';
  if (hasFilter(search)) {
    return (
      <Empty
        title="No matching records"
        text={`${plural(listing.searched, 'record')} searched. Keys and headers must match exactly, binary ones as 0x and their hexadecimal digits. The search is case-sensitive.`}
      />
    );
  }
  if (listing.omissions.hidden)
    return <Empty title="No readable records" text={`${where} has none from this start to the open transaction.`} />;
  if (!['latest', 'earliest'].includes(startOf(search)))
    return <Empty title="No records from here on" text={`${where} has no committed record at or after this start.`} />;
  const advice = intent.isLive
    ? 'New ones appear here.'
    : isForward(search)
      ? ''
      : 'Live tail shows new ones as they arrive.';
  return <Empty title="No records" text={`${where} has no committed records. ${advice}`} />;
}

function Footer({ search, listing, intent, isFailing, onIntent }: ResultProps): ReactNode {
  const count = countOf(listing);
  const last = listing.chunks.at(-1)?.records.at(-1);
  const isSearching = needsMore(listing, intent);
  const further = isForward(search) ? 'Newer' : 'Older';
  const summary = present([
    plural(count, 'record'),
    hasFilter(search) && `${plural(listing.searched, 'record')} searched`,
    last && `appended ${isForward(search) ? 'up' : 'back'} to ${moment(last.appended_at)}`,
  ]).join(', ');
  const state = isSearching
    ? isFailing
      ? 'Interrupted: '
      : 'Searching… '
    : !listing.isEnd && count < pageSize && 'Stopped: ';
  return (
    <div className="more">
      <span>
        {state}
        {summary}
        {intent.isLive && !listing.isEnd && `. Live tail keeps about the latest ${keptWhileLive}`}
      </span>
      {isSearching ? (
        <button type="button" onClick={() => onIntent({ ...intent, goal: 0 })}>
          Stop
        </button>
      ) : listing.isEnd ? (
        <span>No {further.toLowerCase()} records</span>
      ) : (
        <button type="button" onClick={() => onIntent({ goal: count + pageSize, isLive: false })}>
          {count ? `${further} records` : 'Continue the search'}
        </button>
      )}
    </div>
  );
}

function Result(props: ResultProps): ReactNode {
  const { search, listing } = props;
  const records = listing.chunks.flatMap((chunk) => chunk.records);
  return (
    <>
      {listing.restart === 'history' && (
        <Notice title="The list has begun again." role="status">
          The topic was truncated or created again, or a recovery of PostgreSQL has lost records.
        </Notice>
      )}
      {listing.restart === 'behind' && (
        <Notice title="Live tail has skipped ahead, because records arrived faster than it reads them." role="status">
          “Older records” lists those that it has skipped.
        </Notice>
      )}
      {describeOmissions(listing.omissions).map(([title, text]) => (
        <Notice key={text} title={title} role="status">
          {text}
        </Notice>
      ))}
      {!records.length && listing.isEnd ? (
        <NothingFound {...props} />
      ) : (
        <div className="card records">
          <RecordTable search={search} records={records} fresh={listing.fresh} />
          <Footer {...props} />
        </div>
      )}
    </>
  );
}

function Browser({ search }: { search: Search }): ReactNode {
  const { may } = useRights({ topic: search.topic });
  const topic = useApi<Topic>(topicPath(search.topic), {}, 10).data;
  const problem = problemOf(search);
  const [round, setRound] = useState(0); // another one searches again
  const question = JSON.stringify([search, round]);
  const [wish, setWish] = useState({ question, goal: pageSize, isLive: false });
  if (wish.question !== question) setWish({ question, goal: pageSize, isLive: wish.isLive && !isForward(search) });
  const load = useLoader<Listing>(
    !problem && { question },
    (listing) => (needsMore(listing, wish) ? 0 : wish.isLive ? liveSeconds : null),
    (signal, listing) => step(search, listing, wish, signal),
  );
  const { refresh } = load;
  useEffect(refresh, [refresh, wish.goal, wish.isLive]);
  const onIntent = (intent: Intent) => setWish({ ...intent, question });
  const searchAgain = () => setRound((old) => old + 1);
  const erasure = topic && may('delete_records') ? { topic, onErased: searchAgain } : null;
  const canCopy = topic && may('fetch') && !problem;
  return (
    <>
      <Head
        title={`Records of ${search.topic}`}
        under={`Read committed: open and aborted transactions are hidden${load.data ? ` · as of ${moment(load.data.asOf)}` : ''}`}
        crumb={[`Topic ${search.topic}`, topicPage(search.topic)]}
      >
        {topic && may('produce') && (
          <Opener dialog={<PublishDialog topic={topic} onPublished={() => wish.isLive || searchAgain()} />}>
            Publish a record
          </Opener>
        )}
        {canCopy && <Opener dialog={<ExportDialog search={search} />}>Export</Opener>}
        {canCopy && (
          <CopyAsSql search={search} topic={topic} listed={load.data?.chunks.flatMap((chunk) => chunk.records) ?? []} />
        )}
      </Head>
      <Tools search={search} partitions={topic?.partitions ?? 0} onRepeat={searchAgain}>
        <button type="button" onClick={searchAgain}>
          Refresh
        </button>
        <button
          type="button"
          aria-pressed={wish.isLive}
          disabled={isForward(search)}
          title={
            isForward(search) ? 'Live tail needs to start from the latest record' : 'Shows new records as they arrive'
          }
          onClick={() => onIntent({ goal: Math.min(wish.goal, pageSize), isLive: !wish.isLive })}
        >
          {wish.isLive ? 'Live' : 'Live tail'}
        </button>
      </Tools>
      {problem ? (
        <Empty title="Invalid start" text={problem} />
      ) : (
        <Loaded load={load}>
          {(listing) => (
            <ErasureContext.Provider value={erasure}>
              <Result
                search={search}
                listing={listing}
                intent={wish}
                isFailing={Boolean(load.failure)}
                onIntent={onIntent}
              />
            </ErasureContext.Provider>
          )}
        </Loaded>
      )}
    </>
  );
}

export function RecordsPage(): ReactNode {
  const search = useQuery(...searchParameters);
  return search.topic ? <Browser search={search} /> : <Chooser />;
}
