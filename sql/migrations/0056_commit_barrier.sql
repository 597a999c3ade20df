-- Its value means nothing. force_synchronous_commit() sets it in order to write WAL.
CREATE SEQUENCE pgcursus.commit_barrier;
