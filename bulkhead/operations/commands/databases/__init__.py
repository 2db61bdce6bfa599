"""Operations on the PostgreSQL cluster."""
