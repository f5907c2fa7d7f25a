CREATE TABLE public.hero_jobs (
    id text NOT NULL,
    seq bigint NOT NULL,
    runner text NOT NULL,
    executor text NOT NULL,
    caller_id bytea NOT NULL,
    context_id bytea NOT NULL,
    payload bytea NOT NULL,
    timeout double precision NOT NULL,
    environment bytea,
    status bigint NOT NULL,
    attempt bigint NOT NULL,
    created_at timestamp with time zone NOT NULL,
    updated_at timestamp with time zone NOT NULL,
    started_at timestamp with time zone,
    completed_at timestamp with time zone,
    queue_order bigint,
    result bytea,
    pid bigint,
    start_ticks bigint,
    boot_id text,
    step bigint NOT NULL,
    session bigint,
    node text,
    stdout bytea,
    stderr bytea,
    stdout_dropped bigint,
    stderr_dropped bigint,
    history text,
    not_before timestamp with time zone,
    options text,
    lease text,
    unmet text
);
CREATE TABLE public.hero_log (
    node text NOT NULL,
    seq bigint NOT NULL,
    at timestamp with time zone NOT NULL,
    job text NOT NULL,
    runner text NOT NULL,
    caller_id bytea NOT NULL,
    events text NOT NULL,
    trace text
);
CREATE SEQUENCE public.hero_log_order
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1;
CREATE TABLE public.hero_log_pruned (
    node text NOT NULL,
    seq bigint NOT NULL
);
CREATE TABLE public.hero_nodes (
    session bigint NOT NULL,
    name text NOT NULL,
    instance text NOT NULL,
    address text,
    writer bigint NOT NULL,
    beat bigint DEFAULT 0 NOT NULL,
    length double precision DEFAULT 600 NOT NULL,
    is_over boolean DEFAULT false NOT NULL
);
CREATE SEQUENCE public.hero_order
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1;
CREATE TABLE public.hero_pieces (
    job text NOT NULL,
    attempt bigint NOT NULL,
    number bigint NOT NULL,
    stdout bytea NOT NULL,
    stderr bytea NOT NULL,
    stdout_dropped bigint NOT NULL,
    stderr_dropped bigint NOT NULL
);
CREATE TABLE public.hero_runners (
    name text NOT NULL,
    seq bigint NOT NULL,
    queue text NOT NULL,
    is_stopped boolean NOT NULL,
    epoch bigint NOT NULL,
    owner text NOT NULL,
    session bigint NOT NULL,
    last_arrival bigint DEFAULT 0 NOT NULL
);
CREATE TABLE public.hero_schema (
    id bigint NOT NULL,
    version bigint NOT NULL,
    oldest_writer bigint NOT NULL
);
INSERT INTO public.hero_jobs VALUES ('twice', 4194304, 'line', 'shell', '\x6f6c64', '\x636f6e74c3a97874', '\x5b202d65202f746d702f6865726f2d6f6c642d71746c797a366e6c2f6d61726b205d207c7c207b20746f756368202f746d702f6865726f2d6f6c642d71746c797a366e6c2f6d61726b3b20736c6565702036303b207d3b206563686f207477696365', 60, '\x7b224752454554494e47223a226772c3bcc39f5c7464696368227d', 3, 2, '2026-12-26 18:05:26.219+00', '2026-12-26 18:05:27.515+00', '2026-12-26 18:05:27.504+00', '2026-12-26 18:05:27.515+00', 5242880, '\x74776963650a', NULL, NULL, NULL, 1397777319570158191, NULL, NULL, NULL, '\x', 0, 0, '1798308326219	created	0	n1		admin key 1
1798308326237	queued	0	n1		admin key 1
1798308326246	started	1	n1	
1798308327490	requeued	1	n1	its node stopped while it ran
1798308327504	started	2	n1	
1798308327515	completed	2	n1	
', NULL, NULL, NULL, NULL);
INSERT INTO public.hero_jobs VALUES ('completed', 9437184, 'line', 'shell', '\x6f6c64', '\x636f6e74c3a97874', '\x6563686f206f757420244752454554494e473b206563686f20657272203e2632', 60, '\x7b224752454554494e47223a226772c3bcc39f5c7464696368227d', 3, 1, '2026-12-26 18:05:27.524+00', '2026-12-26 18:05:27.538+00', '2026-12-26 18:05:27.53+00', '2026-12-26 18:05:27.538+00', 9437184, '\x6f7574206772c3bcc39f20646963680a', NULL, NULL, NULL, -5680110070992293740, NULL, NULL, NULL, '\x6572720a', 0, 0, '1798308327524	created	0	n1		admin key 1
1798308327524	queued	0	n1		admin key 1
1798308327530	started	1	n1	
1798308327538	completed	1	n1	
', NULL, NULL, NULL, NULL);
INSERT INTO public.hero_jobs VALUES ('failed', 10485760, 'line', 'shell', '\x6f6c64', '\x636f6e74c3a97874', '\x6563686f206f75743b206563686f20657272203e26323b20657869742033', 60, '\x7b224752454554494e47223a226772c3bcc39f5c7464696368227d', 4, 1, '2026-12-26 18:05:27.545+00', '2026-12-26 18:05:27.558+00', '2026-12-26 18:05:27.55+00', '2026-12-26 18:05:27.558+00', 10485760, '\x657869742073746174757320333a20657272', NULL, NULL, NULL, 2928094716615694165, NULL, NULL, '\x6f75740a', '\x6572720a', 0, 0, '1798308327545	created	0	n1		admin key 1
1798308327545	queued	0	n1		admin key 1
1798308327550	started	1	n1	
1798308327558	failed	1	n1	exit status 3: err
', NULL, NULL, NULL, NULL);
INSERT INTO public.hero_jobs VALUES ('on-halted', 16777216, 'halted', 'shell', '\x6f6c64', '\x636f6e74c3a97874', '\x6563686f206f6e2d68616c746564', 60, '\x7b224752454554494e47223a226772c3bcc39f5c7464696368227d', 1, 0, '2026-12-26 18:05:27.834+00', '2026-12-26 18:05:27.842+00', NULL, NULL, 17825792, NULL, NULL, NULL, NULL, -3570606234594646685, NULL, NULL, NULL, NULL, NULL, NULL, '1798308327834	created	0	n1		admin key 1
1798308327842	queued	0	n1		admin key 1
', NULL, NULL, NULL, NULL);
INSERT INTO public.hero_jobs VALUES ('timeout', 11534336, 'line', 'shell', '\x6f6c64', '\x636f6e74c3a97874', '\x6563686f206265666f72653b20736c656570203630', 0.2, '\x7b224752454554494e47223a226772c3bcc39f5c7464696368227d', 5, 1, '2026-12-26 18:05:27.564+00', '2026-12-26 18:05:27.778+00', '2026-12-26 18:05:27.57+00', '2026-12-26 18:05:27.778+00', 11534336, '\x74696d6564206f757420616674657220302e322073', NULL, NULL, NULL, 3085510716672809085, NULL, NULL, '\x6265666f72650a', '\x', 0, 0, '1798308327564	created	0	n1		admin key 1
1798308327564	queued	0	n1		admin key 1
1798308327570	started	1	n1	
1798308327778	timeout	1	n1	timed out after 0.2 s
', NULL, NULL, NULL, NULL);
INSERT INTO public.hero_jobs VALUES ('created', 12582912, 'line', 'shell', '\x6f6c64', '\x636f6e74c3a97874', '\x6563686f2063726561746564', 60, '\x7b224752454554494e47223a226772c3bcc39f5c7464696368227d', 0, 0, '2026-12-26 18:05:27.786+00', '2026-12-26 18:05:27.786+00', NULL, NULL, NULL, NULL, NULL, NULL, NULL, 6776495641845729466, NULL, NULL, NULL, NULL, NULL, NULL, '1798308327786	created	0	n1		admin key 1
', NULL, NULL, NULL, NULL);
INSERT INTO public.hero_jobs VALUES ('on-moved', 20971520, 'moved', 'shell', '\x6f6c64', '\x636f6e74c3a97874', '\x6563686f20244845524f5f4e4f4445', 60, '\x7b224752454554494e47223a226772c3bcc39f5c7464696368227d', 3, 1, '2026-12-26 18:05:28.103+00', '2026-12-26 18:05:28.114+00', '2026-12-26 18:05:28.107+00', '2026-12-26 18:05:28.114+00', 20971520, '\x6e310a', NULL, NULL, NULL, -7810213856677308262, NULL, NULL, NULL, '\x', 0, 0, '1798308328103	created	0	n1		admin key 1
1798308328103	queued	0	n1		admin key 1
1798308328107	started	1	n1	
1798308328114	completed	1	n1	
', NULL, NULL, NULL, NULL);
INSERT INTO public.hero_jobs VALUES ('queued-0', 22020096, 'line', 'shell', '\x6f6c64', '\x636f6e74c3a97874', '\x6563686f20244845524f5f4e4f4445', 60, '\x7b224752454554494e47223a226772c3bcc39f5c7464696368227d', 1, 0, '2026-12-26 18:05:28.141+00', '2026-12-26 18:05:28.195+00', NULL, NULL, 29360128, NULL, NULL, NULL, NULL, -1353777459598164261, NULL, NULL, NULL, NULL, NULL, NULL, '1798308328141	created	0	n1		admin key 1
1798308328195	queued	0	n1		admin key 1
', NULL, NULL, NULL, NULL);
INSERT INTO public.hero_jobs VALUES ('queued-2', 24117248, 'line', 'shell', '\x6f6c64', '\x636f6e74c3a97874', '\x6563686f20244845524f5f4e4f4445', 60, '\x7b224752454554494e47223a226772c3bcc39f5c7464696368227d', 1, 0, '2026-12-26 18:05:28.153+00', '2026-12-26 18:05:28.204+00', NULL, NULL, 30408704, NULL, NULL, NULL, NULL, 4502769072231123958, NULL, NULL, NULL, NULL, NULL, NULL, '1798308328153	created	0	n1		admin key 1
1798308328204	queued	0	n1		admin key 1
', NULL, NULL, NULL, NULL);
INSERT INTO public.hero_jobs VALUES ('queued-1', 23068672, 'line', 'shell', '\x6f6c64', '\x636f6e74c3a97874', '\x6563686f20244845524f5f4e4f4445', 60, '\x7b224752454554494e47223a226772c3bcc39f5c7464696368227d', 1, 0, '2026-12-26 18:05:28.147+00', '2026-12-26 18:05:28.212+00', NULL, NULL, 31457280, NULL, NULL, NULL, NULL, -5282364623068961900, NULL, NULL, NULL, NULL, NULL, NULL, '1798308328147	created	0	n1		admin key 1
1798308328212	queued	0	n1		admin key 1
', NULL, NULL, NULL, NULL);
INSERT INTO public.hero_jobs VALUES ('queued-4', 26214400, 'line', 'shell', '\x6f6c64', '\x636f6e74c3a97874', '\x6563686f20244845524f5f4e4f4445', 60, '\x7b224752454554494e47223a226772c3bcc39f5c7464696368227d', 1, 0, '2026-12-26 18:05:28.168+00', '2026-12-26 18:05:28.221+00', NULL, NULL, 32505856, NULL, NULL, NULL, NULL, 4991470836002982702, NULL, NULL, NULL, NULL, NULL, NULL, '1798308328168	created	0	n1		admin key 1
1798308328221	queued	0	n1		admin key 1
', NULL, NULL, NULL, NULL);
INSERT INTO public.hero_jobs VALUES ('queued-3', 25165824, 'line', 'shell', '\x6f6c64', '\x636f6e74c3a97874', '\x6563686f20244845524f5f4e4f4445', 60, '\x7b224752454554494e47223a226772c3bcc39f5c7464696368227d', 1, 0, '2026-12-26 18:05:28.16+00', '2026-12-26 18:05:28.231+00', NULL, NULL, 33554432, NULL, NULL, NULL, NULL, -6828848404488254133, NULL, NULL, NULL, NULL, NULL, NULL, '1798308328160	created	0	n1		admin key 1
1798308328231	queued	0	n1		admin key 1
', NULL, NULL, NULL, NULL);
INSERT INTO public.hero_jobs VALUES ('running', 27262976, 'line', 'shell', '\x6f6c64', '\x636f6e74c3a97874', '\x736c65657020333b206563686f20244845524f5f4e4f4445', 60, '\x7b224752454554494e47223a226772c3bcc39f5c7464696368227d', 2, 1, '2026-12-26 18:05:28.174+00', '2026-12-26 18:05:28.242+00', '2026-12-26 18:05:28.185+00', NULL, 28311552, NULL, 20160, 3699731, 'b640b75c-5e7e-49ca-81ca-1c79f2e10bd4', -2880052442075098771, 1211645976253293085, 'n1', NULL, NULL, NULL, NULL, '1798308328174	created	0	n1		admin key 1
1798308328181	queued	0	n1		admin key 1
1798308328185	started	1	n1	
', NULL, NULL, NULL, NULL);
INSERT INTO public.hero_log VALUES ('n1', 1, '2026-12-26 18:05:26.219+00', 'twice', 'line', '\x6f6c64', '1798308326219	created	0	n1		admin key 1
', NULL);
INSERT INTO public.hero_log VALUES ('n1', 2, '2026-12-26 18:05:26.237+00', 'twice', 'line', '\x6f6c64', '1798308326237	queued	0	n1		admin key 1
', NULL);
INSERT INTO public.hero_log VALUES ('n1', 3, '2026-12-26 18:05:26.246+00', 'twice', 'line', '\x6f6c64', '1798308326246	started	1	n1	
', NULL);
INSERT INTO public.hero_log VALUES ('n1', 4, '2026-12-26 18:05:27.49+00', 'twice', 'line', '\x6f6c64', '1798308327490	requeued	1	n1	its node stopped while it ran
', NULL);
INSERT INTO public.hero_log VALUES ('n1', 5, '2026-12-26 18:05:27.504+00', 'twice', 'line', '\x6f6c64', '1798308327504	started	2	n1	
', NULL);
INSERT INTO public.hero_log VALUES ('n1', 6, '2026-12-26 18:05:27.515+00', 'twice', 'line', '\x6f6c64', '1798308327515	completed	2	n1	
', NULL);
INSERT INTO public.hero_log VALUES ('n1', 7, '2026-12-26 18:05:27.524+00', 'completed', 'line', '\x6f6c64', '1798308327524	created	0	n1		admin key 1
1798308327524	queued	0	n1		admin key 1
', NULL);
INSERT INTO public.hero_log VALUES ('n1', 8, '2026-12-26 18:05:27.53+00', 'completed', 'line', '\x6f6c64', '1798308327530	started	1	n1	
', NULL);
INSERT INTO public.hero_log VALUES ('n1', 9, '2026-12-26 18:05:27.538+00', 'completed', 'line', '\x6f6c64', '1798308327538	completed	1	n1	
', NULL);
INSERT INTO public.hero_log VALUES ('n1', 10, '2026-12-26 18:05:27.545+00', 'failed', 'line', '\x6f6c64', '1798308327545	created	0	n1		admin key 1
1798308327545	queued	0	n1		admin key 1
', NULL);
INSERT INTO public.hero_log VALUES ('n1', 11, '2026-12-26 18:05:27.55+00', 'failed', 'line', '\x6f6c64', '1798308327550	started	1	n1	
', NULL);
INSERT INTO public.hero_log VALUES ('n1', 12, '2026-12-26 18:05:27.558+00', 'failed', 'line', '\x6f6c64', '1798308327558	failed	1	n1	exit status 3: err
', NULL);
INSERT INTO public.hero_log VALUES ('n1', 13, '2026-12-26 18:05:27.564+00', 'timeout', 'line', '\x6f6c64', '1798308327564	created	0	n1		admin key 1
1798308327564	queued	0	n1		admin key 1
', NULL);
INSERT INTO public.hero_log VALUES ('n1', 14, '2026-12-26 18:05:27.57+00', 'timeout', 'line', '\x6f6c64', '1798308327570	started	1	n1	
', NULL);
INSERT INTO public.hero_log VALUES ('n1', 15, '2026-12-26 18:05:27.778+00', 'timeout', 'line', '\x6f6c64', '1798308327778	timeout	1	n1	timed out after 0.2 s
', NULL);
INSERT INTO public.hero_log VALUES ('n1', 16, '2026-12-26 18:05:27.786+00', 'created', 'line', '\x6f6c64', '1798308327786	created	0	n1		admin key 1
', NULL);
INSERT INTO public.hero_log VALUES ('n1', 17, '2026-12-26 18:05:27.793+00', 'halted', 'line', '\x6f6c64', '1798308327793	created	0	n1		admin key 1
', NULL);
INSERT INTO public.hero_log VALUES ('n1', 18, '2026-12-26 18:05:27.801+00', 'halted', 'line', '\x6f6c64', '1798308327801	queued	0	n1		admin key 1
', NULL);
INSERT INTO public.hero_log VALUES ('n1', 19, '2026-12-26 18:05:27.806+00', 'halted', 'line', '\x6f6c64', '1798308327806	started	1	n1	
', NULL);
INSERT INTO public.hero_log VALUES ('n1', 20, '2026-12-26 18:05:27.814+00', 'halted', 'line', '\x6f6c64', '1798308327814	completed	1	n1	
', NULL);
INSERT INTO public.hero_log VALUES ('n1', 21, '2026-12-26 18:05:27.822+00', 'halted', 'line', '\x6f6c64', '1798308327822	deleted	0	n1	
', NULL);
INSERT INTO public.hero_log VALUES ('n1', 22, '2026-12-26 18:05:27.834+00', 'on-halted', 'halted', '\x6f6c64', '1798308327834	created	0	n1		admin key 1
', NULL);
INSERT INTO public.hero_log VALUES ('n1', 23, '2026-12-26 18:05:27.842+00', 'on-halted', 'halted', '\x6f6c64', '1798308327842	queued	0	n1		admin key 1
', NULL);
INSERT INTO public.hero_log VALUES ('n1', 24, '2026-12-26 18:05:28.103+00', 'on-moved', 'moved', '\x6f6c64', '1798308328103	created	0	n1		admin key 1
1798308328103	queued	0	n1		admin key 1
', NULL);
INSERT INTO public.hero_log VALUES ('n1', 25, '2026-12-26 18:05:28.107+00', 'on-moved', 'moved', '\x6f6c64', '1798308328107	started	1	n1	
', NULL);
INSERT INTO public.hero_log VALUES ('n1', 26, '2026-12-26 18:05:28.114+00', 'on-moved', 'moved', '\x6f6c64', '1798308328114	completed	1	n1	
', NULL);
INSERT INTO public.hero_log VALUES ('n1', 27, '2026-12-26 18:05:28.141+00', 'queued-0', 'line', '\x6f6c64', '1798308328141	created	0	n1		admin key 1
', NULL);
INSERT INTO public.hero_log VALUES ('n1', 28, '2026-12-26 18:05:28.147+00', 'queued-1', 'line', '\x6f6c64', '1798308328147	created	0	n1		admin key 1
', NULL);
INSERT INTO public.hero_log VALUES ('n1', 29, '2026-12-26 18:05:28.153+00', 'queued-2', 'line', '\x6f6c64', '1798308328153	created	0	n1		admin key 1
', NULL);
INSERT INTO public.hero_log VALUES ('n1', 30, '2026-12-26 18:05:28.16+00', 'queued-3', 'line', '\x6f6c64', '1798308328160	created	0	n1		admin key 1
', NULL);
INSERT INTO public.hero_log VALUES ('n1', 31, '2026-12-26 18:05:28.168+00', 'queued-4', 'line', '\x6f6c64', '1798308328168	created	0	n1		admin key 1
', NULL);
INSERT INTO public.hero_log VALUES ('n1', 32, '2026-12-26 18:05:28.174+00', 'running', 'line', '\x6f6c64', '1798308328174	created	0	n1		admin key 1
', NULL);
INSERT INTO public.hero_log VALUES ('n1', 33, '2026-12-26 18:05:28.181+00', 'running', 'line', '\x6f6c64', '1798308328181	queued	0	n1		admin key 1
', NULL);
INSERT INTO public.hero_log VALUES ('n1', 34, '2026-12-26 18:05:28.185+00', 'running', 'line', '\x6f6c64', '1798308328185	started	1	n1	
', NULL);
INSERT INTO public.hero_log VALUES ('n1', 35, '2026-12-26 18:05:28.195+00', 'queued-0', 'line', '\x6f6c64', '1798308328195	queued	0	n1		admin key 1
', NULL);
INSERT INTO public.hero_log VALUES ('n1', 36, '2026-12-26 18:05:28.204+00', 'queued-2', 'line', '\x6f6c64', '1798308328204	queued	0	n1		admin key 1
', NULL);
INSERT INTO public.hero_log VALUES ('n1', 37, '2026-12-26 18:05:28.212+00', 'queued-1', 'line', '\x6f6c64', '1798308328212	queued	0	n1		admin key 1
', NULL);
INSERT INTO public.hero_log VALUES ('n1', 38, '2026-12-26 18:05:28.221+00', 'queued-4', 'line', '\x6f6c64', '1798308328221	queued	0	n1		admin key 1
', NULL);
INSERT INTO public.hero_log VALUES ('n1', 39, '2026-12-26 18:05:28.231+00', 'queued-3', 'line', '\x6f6c64', '1798308328231	queued	0	n1		admin key 1
', NULL);
INSERT INTO public.hero_nodes VALUES (1211645976253293085, 'n1', 'fe220fca5d4f051790cd1e4d85ad274a', '127.86.72.1:17946', 1, 2693700462172280896, 15, false);
INSERT INTO public.hero_nodes VALUES (7505426560214707890, 'n2', 'bdf5c6ae987591e0ad0310c1459de4dc', '127.86.72.2:17946', 1, 4266165687496138343, 15, false);
INSERT INTO public.hero_runners VALUES ('line', 1, 'queue of line', false, 2, 'n1', 1211645976253293085, 0);
INSERT INTO public.hero_runners VALUES ('halted', 2, 'halted', true, 2, 'n1', 1211645976253293085, 0);
INSERT INTO public.hero_runners VALUES ('moved', 3, 'moved', false, 4, 'n1', 1211645976253293085, 0);
INSERT INTO public.hero_schema VALUES (1, 16, 7);
SELECT pg_catalog.setval('public.hero_log_order', 39, true);
SELECT pg_catalog.setval('public.hero_order', 32, true);
ALTER TABLE ONLY public.hero_jobs
    ADD CONSTRAINT hero_jobs_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.hero_log
    ADD CONSTRAINT hero_log_pkey PRIMARY KEY (node, seq);
ALTER TABLE ONLY public.hero_log_pruned
    ADD CONSTRAINT hero_log_pruned_pkey PRIMARY KEY (node);
ALTER TABLE ONLY public.hero_nodes
    ADD CONSTRAINT hero_nodes_pkey PRIMARY KEY (session);
ALTER TABLE ONLY public.hero_pieces
    ADD CONSTRAINT hero_pieces_pkey PRIMARY KEY (job, attempt, number);
ALTER TABLE ONLY public.hero_runners
    ADD CONSTRAINT hero_runners_pkey PRIMARY KEY (name);
ALTER TABLE ONLY public.hero_schema
    ADD CONSTRAINT hero_schema_pkey PRIMARY KEY (id);
CREATE INDEX hero_jobs_blocked ON public.hero_jobs USING btree (((''::text || runner))) WHERE (((status - 0) = 1) AND (options ~ '(^| )after='::text) AND (unmet IS DISTINCT FROM ''::text));
CREATE INDEX hero_jobs_by_caller_prefix ON public.hero_jobs USING btree (substr(caller_id, 1, 256), status, created_at, seq);
CREATE INDEX hero_jobs_by_context_prefix ON public.hero_jobs USING btree (substr(context_id, 1, 256), status, created_at, seq);
CREATE INDEX hero_jobs_by_deadline ON public.hero_jobs USING btree (((''::text || runner)), (("substring"(options, '(?:^| )start_before=(-?[0-9]+)'::text))::bigint)) WHERE (((status - 0) = 1) AND (options ~ '(^| )start_before='::text));
CREATE INDEX hero_jobs_by_priority ON public.hero_jobs USING btree (((''::text || runner)), COALESCE(("substring"(options, '(?:^| )priority=(-?[0-9]+)'::text))::bigint, (0)::bigint), queue_order, COALESCE(not_before, '-infinity'::timestamp with time zone)) WHERE ((status - 0) = 1);
CREATE INDEX hero_jobs_by_runner ON public.hero_jobs USING btree (runner, status, created_at, seq);
CREATE INDEX hero_jobs_by_status ON public.hero_jobs USING btree (((status + 0)), created_at, seq);
CREATE INDEX hero_jobs_by_unique_key ON public.hero_jobs USING btree (split_part(options, ' '::text, 1), status, created_at) WHERE (options ~~ 'unique=%'::text);
CREATE INDEX hero_jobs_delayed ON public.hero_jobs USING btree (((''::text || runner)), not_before) WHERE (((status - 0) = 1) AND (not_before IS NOT NULL));
CREATE INDEX hero_jobs_expiry ON public.hero_jobs USING btree (completed_at) WHERE (status = ANY (ARRAY[(3)::bigint, (4)::bigint, (5)::bigint]));
CREATE INDEX hero_jobs_line ON public.hero_jobs USING btree (((runner || ''::text)), queue_order) WHERE ((status * 1) = ANY (ARRAY[(1)::bigint, (2)::bigint]));
ALTER TABLE ONLY public.hero_pieces
    ADD CONSTRAINT hero_pieces_job_fkey FOREIGN KEY (job) REFERENCES public.hero_jobs(id) ON DELETE CASCADE;
