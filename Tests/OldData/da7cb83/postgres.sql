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
    lease text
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
INSERT INTO public.hero_jobs VALUES ('twice', 4194304, 'line', 'shell', '\x6f6c64', '\x636f6e74c3a97874', '\x5b202d65202f746d702f6865726f2d6f6c642d6234636b64366c762f6d61726b205d207c7c207b20746f756368202f746d702f6865726f2d6f6c642d6234636b64366c762f6d61726b3b20736c6565702036303b207d3b206563686f207477696365', 60, '\x7b224752454554494e47223a226772c3bcc39f5c7464696368227d', 3, 2, '2026-12-26 14:44:23.466+00', '2026-12-26 14:44:24.831+00', '2026-12-26 14:44:24.804+00', '2026-12-26 14:44:24.831+00', 5242880, '\x74776963650a', NULL, NULL, NULL, 9092439141518500283, NULL, NULL, NULL, '\x', 0, 0, '1798296263466	created	0	n1		admin key 1
1798296263481	queued	0	n1		admin key 1
1798296263489	started	1	n1	
1798296264784	requeued	1	n1	its node stopped while it ran
1798296264804	started	2	n1	
1798296264831	completed	2	n1	
', NULL, NULL, NULL);
INSERT INTO public.hero_jobs VALUES ('completed', 9437184, 'line', 'shell', '\x6f6c64', '\x636f6e74c3a97874', '\x6563686f206f757420244752454554494e473b206563686f20657272203e2632', 60, '\x7b224752454554494e47223a226772c3bcc39f5c7464696368227d', 3, 1, '2026-12-26 14:44:24.841+00', '2026-12-26 14:44:24.858+00', '2026-12-26 14:44:24.846+00', '2026-12-26 14:44:24.858+00', 9437184, '\x6f7574206772c3bcc39f20646963680a', NULL, NULL, NULL, 1609644705193797973, NULL, NULL, NULL, '\x6572720a', 0, 0, '1798296264841	created	0	n1		admin key 1
1798296264841	queued	0	n1		admin key 1
1798296264846	started	1	n1	
1798296264858	completed	1	n1	
', NULL, NULL, NULL);
INSERT INTO public.hero_jobs VALUES ('failed', 10485760, 'line', 'shell', '\x6f6c64', '\x636f6e74c3a97874', '\x6563686f206f75743b206563686f20657272203e26323b20657869742033', 60, '\x7b224752454554494e47223a226772c3bcc39f5c7464696368227d', 4, 1, '2026-12-26 14:44:24.864+00', '2026-12-26 14:44:24.874+00', '2026-12-26 14:44:24.868+00', '2026-12-26 14:44:24.874+00', 10485760, '\x657869742073746174757320333a20657272', NULL, NULL, NULL, -7739246611909480667, NULL, NULL, '\x6f75740a', '\x6572720a', 0, 0, '1798296264864	created	0	n1		admin key 1
1798296264864	queued	0	n1		admin key 1
1798296264868	started	1	n1	
1798296264874	failed	1	n1	exit status 3: err
', NULL, NULL, NULL);
INSERT INTO public.hero_jobs VALUES ('on-halted', 16777216, 'halted', 'shell', '\x6f6c64', '\x636f6e74c3a97874', '\x6563686f206f6e2d68616c746564', 60, '\x7b224752454554494e47223a226772c3bcc39f5c7464696368227d', 1, 0, '2026-12-26 14:44:25.137+00', '2026-12-26 14:44:25.146+00', NULL, NULL, 17825792, NULL, NULL, NULL, NULL, 5447569754996567, NULL, NULL, NULL, NULL, NULL, NULL, '1798296265137	created	0	n1		admin key 1
1798296265146	queued	0	n1		admin key 1
', NULL, NULL, NULL);
INSERT INTO public.hero_jobs VALUES ('timeout', 11534336, 'line', 'shell', '\x6f6c64', '\x636f6e74c3a97874', '\x6563686f206265666f72653b20736c656570203630', 0.2, '\x7b224752454554494e47223a226772c3bcc39f5c7464696368227d', 5, 1, '2026-12-26 14:44:24.879+00', '2026-12-26 14:44:25.089+00', '2026-12-26 14:44:24.882+00', '2026-12-26 14:44:25.089+00', 11534336, '\x74696d6564206f757420616674657220302e322073', NULL, NULL, NULL, 4639422789124933665, NULL, NULL, '\x6265666f72650a', '\x', 0, 0, '1798296264879	created	0	n1		admin key 1
1798296264879	queued	0	n1		admin key 1
1798296264882	started	1	n1	
1798296265089	timeout	1	n1	timed out after 0.2 s
', NULL, NULL, NULL);
INSERT INTO public.hero_jobs VALUES ('created', 12582912, 'line', 'shell', '\x6f6c64', '\x636f6e74c3a97874', '\x6563686f2063726561746564', 60, '\x7b224752454554494e47223a226772c3bcc39f5c7464696368227d', 0, 0, '2026-12-26 14:44:25.1+00', '2026-12-26 14:44:25.1+00', NULL, NULL, NULL, NULL, NULL, NULL, NULL, 4848946682848993454, NULL, NULL, NULL, NULL, NULL, NULL, '1798296265100	created	0	n1		admin key 1
', NULL, NULL, NULL);
INSERT INTO public.hero_jobs VALUES ('on-moved', 20971520, 'moved', 'shell', '\x6f6c64', '\x636f6e74c3a97874', '\x6563686f20244845524f5f4e4f4445', 60, '\x7b224752454554494e47223a226772c3bcc39f5c7464696368227d', 3, 1, '2026-12-26 14:44:25.423+00', '2026-12-26 14:44:25.434+00', '2026-12-26 14:44:25.426+00', '2026-12-26 14:44:25.434+00', 20971520, '\x6e310a', NULL, NULL, NULL, -5169308660000372136, NULL, NULL, NULL, '\x', 0, 0, '1798296265423	created	0	n1		admin key 1
1798296265423	queued	0	n1		admin key 1
1798296265426	started	1	n1	
1798296265434	completed	1	n1	
', NULL, NULL, NULL);
INSERT INTO public.hero_jobs VALUES ('queued-0', 22020096, 'line', 'shell', '\x6f6c64', '\x636f6e74c3a97874', '\x6563686f20244845524f5f4e4f4445', 60, '\x7b224752454554494e47223a226772c3bcc39f5c7464696368227d', 1, 0, '2026-12-26 14:44:25.463+00', '2026-12-26 14:44:25.516+00', NULL, NULL, 29360128, NULL, NULL, NULL, NULL, -8824088612792139756, NULL, NULL, NULL, NULL, NULL, NULL, '1798296265463	created	0	n1		admin key 1
1798296265516	queued	0	n1		admin key 1
', NULL, NULL, NULL);
INSERT INTO public.hero_jobs VALUES ('queued-2', 24117248, 'line', 'shell', '\x6f6c64', '\x636f6e74c3a97874', '\x6563686f20244845524f5f4e4f4445', 60, '\x7b224752454554494e47223a226772c3bcc39f5c7464696368227d', 1, 0, '2026-12-26 14:44:25.477+00', '2026-12-26 14:44:25.523+00', NULL, NULL, 30408704, NULL, NULL, NULL, NULL, 3571760643356154906, NULL, NULL, NULL, NULL, NULL, NULL, '1798296265477	created	0	n1		admin key 1
1798296265523	queued	0	n1		admin key 1
', NULL, NULL, NULL);
INSERT INTO public.hero_jobs VALUES ('queued-1', 23068672, 'line', 'shell', '\x6f6c64', '\x636f6e74c3a97874', '\x6563686f20244845524f5f4e4f4445', 60, '\x7b224752454554494e47223a226772c3bcc39f5c7464696368227d', 1, 0, '2026-12-26 14:44:25.472+00', '2026-12-26 14:44:25.529+00', NULL, NULL, 31457280, NULL, NULL, NULL, NULL, -3693909546338756778, NULL, NULL, NULL, NULL, NULL, NULL, '1798296265472	created	0	n1		admin key 1
1798296265529	queued	0	n1		admin key 1
', NULL, NULL, NULL);
INSERT INTO public.hero_jobs VALUES ('queued-4', 26214400, 'line', 'shell', '\x6f6c64', '\x636f6e74c3a97874', '\x6563686f20244845524f5f4e4f4445', 60, '\x7b224752454554494e47223a226772c3bcc39f5c7464696368227d', 1, 0, '2026-12-26 14:44:25.488+00', '2026-12-26 14:44:25.536+00', NULL, NULL, 32505856, NULL, NULL, NULL, NULL, -5628533862884768870, NULL, NULL, NULL, NULL, NULL, NULL, '1798296265488	created	0	n1		admin key 1
1798296265536	queued	0	n1		admin key 1
', NULL, NULL, NULL);
INSERT INTO public.hero_jobs VALUES ('queued-3', 25165824, 'line', 'shell', '\x6f6c64', '\x636f6e74c3a97874', '\x6563686f20244845524f5f4e4f4445', 60, '\x7b224752454554494e47223a226772c3bcc39f5c7464696368227d', 1, 0, '2026-12-26 14:44:25.482+00', '2026-12-26 14:44:25.543+00', NULL, NULL, 33554432, NULL, NULL, NULL, NULL, -617084020439571688, NULL, NULL, NULL, NULL, NULL, NULL, '1798296265482	created	0	n1		admin key 1
1798296265543	queued	0	n1		admin key 1
', NULL, NULL, NULL);
INSERT INTO public.hero_jobs VALUES ('running', 27262976, 'line', 'shell', '\x6f6c64', '\x636f6e74c3a97874', '\x736c65657020333b206563686f20244845524f5f4e4f4445', 60, '\x7b224752454554494e47223a226772c3bcc39f5c7464696368227d', 2, 1, '2026-12-26 14:44:25.493+00', '2026-12-26 14:44:25.563+00', '2026-12-26 14:44:25.503+00', NULL, 28311552, NULL, 15885, 2493462, 'b640b75c-5e7e-49ca-81ca-1c79f2e10bd4', 3814031823173647361, 8314700686367247036, 'n1', NULL, NULL, NULL, NULL, '1798296265493	created	0	n1		admin key 1
1798296265499	queued	0	n1		admin key 1
1798296265503	started	1	n1	
', NULL, NULL, NULL);
INSERT INTO public.hero_log VALUES ('n1', 1, '2026-12-26 14:44:23.466+00', 'twice', 'line', '\x6f6c64', '1798296263466	created	0	n1		admin key 1
', NULL);
INSERT INTO public.hero_log VALUES ('n1', 2, '2026-12-26 14:44:23.481+00', 'twice', 'line', '\x6f6c64', '1798296263481	queued	0	n1		admin key 1
', NULL);
INSERT INTO public.hero_log VALUES ('n1', 3, '2026-12-26 14:44:23.489+00', 'twice', 'line', '\x6f6c64', '1798296263489	started	1	n1	
', NULL);
INSERT INTO public.hero_log VALUES ('n1', 4, '2026-12-26 14:44:24.784+00', 'twice', 'line', '\x6f6c64', '1798296264784	requeued	1	n1	its node stopped while it ran
', NULL);
INSERT INTO public.hero_log VALUES ('n1', 5, '2026-12-26 14:44:24.804+00', 'twice', 'line', '\x6f6c64', '1798296264804	started	2	n1	
', NULL);
INSERT INTO public.hero_log VALUES ('n1', 6, '2026-12-26 14:44:24.831+00', 'twice', 'line', '\x6f6c64', '1798296264831	completed	2	n1	
', NULL);
INSERT INTO public.hero_log VALUES ('n1', 7, '2026-12-26 14:44:24.841+00', 'completed', 'line', '\x6f6c64', '1798296264841	created	0	n1		admin key 1
1798296264841	queued	0	n1		admin key 1
', NULL);
INSERT INTO public.hero_log VALUES ('n1', 8, '2026-12-26 14:44:24.846+00', 'completed', 'line', '\x6f6c64', '1798296264846	started	1	n1	
', NULL);
INSERT INTO public.hero_log VALUES ('n1', 9, '2026-12-26 14:44:24.858+00', 'completed', 'line', '\x6f6c64', '1798296264858	completed	1	n1	
', NULL);
INSERT INTO public.hero_log VALUES ('n1', 10, '2026-12-26 14:44:24.864+00', 'failed', 'line', '\x6f6c64', '1798296264864	created	0	n1		admin key 1
1798296264864	queued	0	n1		admin key 1
', NULL);
INSERT INTO public.hero_log VALUES ('n1', 11, '2026-12-26 14:44:24.868+00', 'failed', 'line', '\x6f6c64', '1798296264868	started	1	n1	
', NULL);
INSERT INTO public.hero_log VALUES ('n1', 12, '2026-12-26 14:44:24.874+00', 'failed', 'line', '\x6f6c64', '1798296264874	failed	1	n1	exit status 3: err
', NULL);
INSERT INTO public.hero_log VALUES ('n1', 13, '2026-12-26 14:44:24.879+00', 'timeout', 'line', '\x6f6c64', '1798296264879	created	0	n1		admin key 1
1798296264879	queued	0	n1		admin key 1
', NULL);
INSERT INTO public.hero_log VALUES ('n1', 14, '2026-12-26 14:44:24.882+00', 'timeout', 'line', '\x6f6c64', '1798296264882	started	1	n1	
', NULL);
INSERT INTO public.hero_log VALUES ('n1', 15, '2026-12-26 14:44:25.089+00', 'timeout', 'line', '\x6f6c64', '1798296265089	timeout	1	n1	timed out after 0.2 s
', NULL);
INSERT INTO public.hero_log VALUES ('n1', 16, '2026-12-26 14:44:25.1+00', 'created', 'line', '\x6f6c64', '1798296265100	created	0	n1		admin key 1
', NULL);
INSERT INTO public.hero_log VALUES ('n1', 17, '2026-12-26 14:44:25.105+00', 'halted', 'line', '\x6f6c64', '1798296265105	created	0	n1		admin key 1
', NULL);
INSERT INTO public.hero_log VALUES ('n1', 18, '2026-12-26 14:44:25.111+00', 'halted', 'line', '\x6f6c64', '1798296265111	queued	0	n1		admin key 1
', NULL);
INSERT INTO public.hero_log VALUES ('n1', 19, '2026-12-26 14:44:25.115+00', 'halted', 'line', '\x6f6c64', '1798296265115	started	1	n1	
', NULL);
INSERT INTO public.hero_log VALUES ('n1', 20, '2026-12-26 14:44:25.122+00', 'halted', 'line', '\x6f6c64', '1798296265122	completed	1	n1	
', NULL);
INSERT INTO public.hero_log VALUES ('n1', 21, '2026-12-26 14:44:25.128+00', 'halted', 'line', '\x6f6c64', '1798296265128	deleted	0	n1	
', NULL);
INSERT INTO public.hero_log VALUES ('n1', 22, '2026-12-26 14:44:25.137+00', 'on-halted', 'halted', '\x6f6c64', '1798296265137	created	0	n1		admin key 1
', NULL);
INSERT INTO public.hero_log VALUES ('n1', 23, '2026-12-26 14:44:25.146+00', 'on-halted', 'halted', '\x6f6c64', '1798296265146	queued	0	n1		admin key 1
', NULL);
INSERT INTO public.hero_log VALUES ('n1', 24, '2026-12-26 14:44:25.423+00', 'on-moved', 'moved', '\x6f6c64', '1798296265423	created	0	n1		admin key 1
1798296265423	queued	0	n1		admin key 1
', NULL);
INSERT INTO public.hero_log VALUES ('n1', 25, '2026-12-26 14:44:25.426+00', 'on-moved', 'moved', '\x6f6c64', '1798296265426	started	1	n1	
', NULL);
INSERT INTO public.hero_log VALUES ('n1', 26, '2026-12-26 14:44:25.434+00', 'on-moved', 'moved', '\x6f6c64', '1798296265434	completed	1	n1	
', NULL);
INSERT INTO public.hero_log VALUES ('n1', 27, '2026-12-26 14:44:25.463+00', 'queued-0', 'line', '\x6f6c64', '1798296265463	created	0	n1		admin key 1
', NULL);
INSERT INTO public.hero_log VALUES ('n1', 28, '2026-12-26 14:44:25.472+00', 'queued-1', 'line', '\x6f6c64', '1798296265472	created	0	n1		admin key 1
', NULL);
INSERT INTO public.hero_log VALUES ('n1', 29, '2026-12-26 14:44:25.477+00', 'queued-2', 'line', '\x6f6c64', '1798296265477	created	0	n1		admin key 1
', NULL);
INSERT INTO public.hero_log VALUES ('n1', 30, '2026-12-26 14:44:25.482+00', 'queued-3', 'line', '\x6f6c64', '1798296265482	created	0	n1		admin key 1
', NULL);
INSERT INTO public.hero_log VALUES ('n1', 31, '2026-12-26 14:44:25.488+00', 'queued-4', 'line', '\x6f6c64', '1798296265488	created	0	n1		admin key 1
', NULL);
INSERT INTO public.hero_log VALUES ('n1', 32, '2026-12-26 14:44:25.493+00', 'running', 'line', '\x6f6c64', '1798296265493	created	0	n1		admin key 1
', NULL);
INSERT INTO public.hero_log VALUES ('n1', 33, '2026-12-26 14:44:25.499+00', 'running', 'line', '\x6f6c64', '1798296265499	queued	0	n1		admin key 1
', NULL);
INSERT INTO public.hero_log VALUES ('n1', 34, '2026-12-26 14:44:25.503+00', 'running', 'line', '\x6f6c64', '1798296265503	started	1	n1	
', NULL);
INSERT INTO public.hero_log VALUES ('n1', 35, '2026-12-26 14:44:25.516+00', 'queued-0', 'line', '\x6f6c64', '1798296265516	queued	0	n1		admin key 1
', NULL);
INSERT INTO public.hero_log VALUES ('n1', 36, '2026-12-26 14:44:25.523+00', 'queued-2', 'line', '\x6f6c64', '1798296265523	queued	0	n1		admin key 1
', NULL);
INSERT INTO public.hero_log VALUES ('n1', 37, '2026-12-26 14:44:25.529+00', 'queued-1', 'line', '\x6f6c64', '1798296265529	queued	0	n1		admin key 1
', NULL);
INSERT INTO public.hero_log VALUES ('n1', 38, '2026-12-26 14:44:25.536+00', 'queued-4', 'line', '\x6f6c64', '1798296265536	queued	0	n1		admin key 1
', NULL);
INSERT INTO public.hero_log VALUES ('n1', 39, '2026-12-26 14:44:25.543+00', 'queued-3', 'line', '\x6f6c64', '1798296265543	queued	0	n1		admin key 1
', NULL);
INSERT INTO public.hero_nodes VALUES (8314700686367247036, 'n1', '5818dd1b4f940ee79446f1d44065317a', '127.86.72.1:17946', 1, 3687262570679076714, 15, false);
INSERT INTO public.hero_nodes VALUES (4346812985539417686, 'n2', 'a4fc7509409964b0baa3d154060754cb', '127.86.72.2:17946', 1, 7835494292769680748, 15, false);
INSERT INTO public.hero_runners VALUES ('line', 1, 'queue of line', false, 2, 'n1', 8314700686367247036, 0);
INSERT INTO public.hero_runners VALUES ('halted', 2, 'halted', true, 2, 'n1', 8314700686367247036, 0);
INSERT INTO public.hero_runners VALUES ('moved', 3, 'moved', false, 4, 'n1', 8314700686367247036, 0);
INSERT INTO public.hero_schema VALUES (1, 14, 7);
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
CREATE INDEX hero_jobs_by_caller_prefix ON public.hero_jobs USING btree (substr(caller_id, 1, 256), status, created_at, seq);
CREATE INDEX hero_jobs_by_context_prefix ON public.hero_jobs USING btree (substr(context_id, 1, 256), status, created_at, seq);
CREATE INDEX hero_jobs_by_deadline ON public.hero_jobs USING btree (((''::text || runner)), (("substring"(options, '(?:^| )start_before=(-?[0-9]+)'::text))::bigint)) WHERE (((status - 0) = 1) AND (options ~ '(^| )start_before='::text));
CREATE INDEX hero_jobs_by_priority ON public.hero_jobs USING btree (((''::text || runner)), COALESCE(("substring"(options, '(?:^| )priority=(-?[0-9]+)'::text))::bigint, (0)::bigint), queue_order, COALESCE(not_before, '-infinity'::timestamp with time zone)) WHERE ((status - 0) = 1);
CREATE INDEX hero_jobs_by_runner ON public.hero_jobs USING btree (runner, status, created_at, seq);
CREATE INDEX hero_jobs_by_status ON public.hero_jobs USING btree (((status + 0)), created_at, seq);
CREATE INDEX hero_jobs_by_unique_key ON public.hero_jobs USING btree (split_part(options, ' '::text, 1), status, created_at) WHERE (options ~~ 'unique=%'::text);
CREATE INDEX hero_jobs_delayed ON public.hero_jobs USING btree (((''::text || runner)), not_before) WHERE (((status - 0) = 1) AND (not_before IS NOT NULL));
CREATE INDEX hero_jobs_dependent ON public.hero_jobs USING btree (((''::text || runner))) WHERE (((status - 0) = 1) AND (options ~ '(^| )after='::text));
CREATE INDEX hero_jobs_expiry ON public.hero_jobs USING btree (completed_at) WHERE (status = ANY (ARRAY[(3)::bigint, (4)::bigint, (5)::bigint]));
CREATE INDEX hero_jobs_line ON public.hero_jobs USING btree (((runner || ''::text)), queue_order) WHERE ((status * 1) = ANY (ARRAY[(1)::bigint, (2)::bigint]));
ALTER TABLE ONLY public.hero_pieces
    ADD CONSTRAINT hero_pieces_job_fkey FOREIGN KEY (job) REFERENCES public.hero_jobs(id) ON DELETE CASCADE;
