-- Parses an event's body as jsonb. Unlike a cast, it accepts a byte order mark, and replaces the escapes that are valid
-- in JSON but not in jsonb with U+FFFD: U+0000, and a surrogate without its partner.
CREATE FUNCTION {schema}.body_json(body bytea) RETURNS jsonb LANGUAGE plpgsql STABLE STRICT PARALLEL SAFE AS $$
DECLARE
    document text;
BEGIN
    IF substring(body FOR 3) = decode('efbbbf', 'hex') THEN
        body := substring(body FROM 4);
    END IF;
    document := convert_from(body, 'UTF8');
    IF document ~* $e$\\u(0000|d[89a-f])$e$ THEN
        -- Rewrite escaped backslashes first, so that every remaining backslash starts an escape.
        document := replace(replace(document, $e$\\$e$, $e$\u005c$e$), $e$\u0000$e$, $e$\ufffd$e$);
        -- Mark the valid pairs with U+0001, which JSON text cannot contain. The remaining surrogates have no partner.
        IF strpos(document, chr(1)) = 0 THEN
            document := regexp_replace(
                document, $e$\\u(d[89ab][0-9a-f]{2})\\u(d[c-f][0-9a-f]{2})$e$, chr(1) || $e$\1$e$ || chr(1) || $e$\2$e$, 'gi'
            );
            document := regexp_replace(document, $e$\\ud[89a-f][0-9a-f]{2}$e$, $e$\\ufffd$e$, 'gi');
            document := replace(document, chr(1), $e$\u$e$);
        END IF;
    END IF;
    RETURN document::jsonb;
END $$;
