-- A fence for shards in PostgreSQL, for the group `tenants` and the application's user `reports`. It rejects old terms, and
-- writers that still use an earlier number of shards. docs/fencing.md#with-shards says how to call it.

CREATE TABLE shard_fence (
  name text, shard int, PRIMARY KEY (name, shard),
  shards int NOT NULL DEFAULT 0, epoch bigint NOT NULL DEFAULT 0, term bigint NOT NULL DEFAULT 0
);
-- Once for each group: a row for every index that it can ever have.
INSERT INTO shard_fence SELECT 'tenants', generate_series(0, 10239);
GRANT SELECT, UPDATE ON shard_fence TO reports;

CREATE FUNCTION fenced_shard(of_group text, of_shards int, of_shard int, of_epoch bigint, of_term bigint) RETURNS void
LANGUAGE plpgsql AS $$
BEGIN
  -- The first write under a new `of` waits for all open transactions, and raises all rows to the highest term so far.
  IF NOT EXISTS (SELECT FROM shard_fence WHERE name = of_group AND (shards = of_shards OR (epoch, term) >= (of_epoch, of_term))) THEN
    PERFORM FROM shard_fence WHERE name = of_group ORDER BY shard FOR UPDATE;
    UPDATE shard_fence SET shards = of_shards, epoch = highest.epoch, term = highest.term
    FROM (SELECT epoch, term FROM shard_fence WHERE name = of_group ORDER BY epoch DESC, term DESC LIMIT 1) AS highest
    WHERE name = of_group AND shards <> of_shards AND (highest.epoch, highest.term) < (of_epoch, of_term);
  END IF;
  UPDATE shard_fence SET epoch = of_epoch, term = of_term
  WHERE (name, shard, shards) = (of_group, of_shard, of_shards) AND (epoch, term) <= (of_epoch, of_term);
  IF NOT FOUND THEN
    RAISE EXCEPTION 'the fence of % refuses the term %/% for shard % of %', of_group, of_epoch, of_term, of_shard, of_shards
      USING ERRCODE = 'BW001';
  END IF;
END $$;
